"""Share groups (KIP-932): membership, sessions, acquisition, acknowledgement and offsets."""
import wire
from kit import case
from wire import err

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
GROUP_RESOURCE = 32


def code(response):
    return err(response['ErrorCode'])


def heartbeat(t, group, member, epoch, topics=None, rack=None):
    return t.call('ShareGroupHeartbeat', 1, GroupId=group, MemberId=member, MemberEpoch=epoch, SubscribedTopicNames=topics, RackId=rack)


def assigned(response):
    return response['Assignment'] and sorted(p for topic in response['Assignment']['TopicPartitions'] for p in topic['Partitions'])


def configure(t, group, configs):
    resource = dict(ResourceType=GROUP_RESOURCE, ResourceName=group,
                    Configs=[dict(Name=f'share.{k}', Value=str(v)) for k, v in configs.items()])
    return code(t.call('IncrementalAlterConfigs', 1, Resources=[resource])['Responses'][0])


def configs_of(t, group):
    got = t.call('DescribeConfigs', 4, Resources=[dict(ResourceType=GROUP_RESOURCE, ResourceName=group, ConfigurationKeys=None)])
    later = 'share.assignor.offload.enable'  # added after the recorded version
    return {c['Name']: c['Value'] for c in got['Results'][0]['Configs'] if c['Name'].startswith('share.') and c['Name'] != later}


def describe(t, group):
    return t.call('ShareGroupDescribe', 1, GroupIds=[group])['Groups'][0]


def offsets(t, group, topic=None):
    topics = topic and [dict(TopicName=topic, Partitions=[0])]
    got = t.call('DescribeShareGroupOffsets', 1, Groups=[dict(GroupId=group, Topics=topics)])['Groups'][0]
    return [code(got)] + sorted([p['PartitionIndex'], code(p), p['StartOffset'], p['Lag']] for x in got['Topics'] for p in x['Partitions'])


def alter(t, group, topic, offset, partition=0):
    topics = [dict(TopicName=topic, Partitions=[dict(PartitionIndex=partition, StartOffset=offset)])]
    got = t.call('AlterShareGroupOffsets', 0, GroupId=group, Topics=topics)
    return [code(got)] + [code(p) for x in got['Responses'] for p in x['Partitions']]


def delete_offsets(t, group, *topics):
    got = t.call('DeleteShareGroupOffsets', 0, GroupId=group, Topics=[dict(TopicName=topic) for topic in topics])
    return [code(got)] + [code(x) for x in got['Responses']]


def delete_group(t, group):
    return code(t.call('DeleteGroups', 2, GroupsNames=[group])['Results'][0])


def merged(acquired):
    """Ranges as FIRST-LASTxDELIVERIES. A broker may split them anywhere, so adjacent ones are joined."""
    ranges = []
    for r in acquired:
        first = ranges.pop()[0] if ranges and ranges[-1][1:] == (r['FirstOffset'] - 1, r['DeliveryCount']) else r['FirstOffset']
        ranges.append((first, r['LastOffset'], r['DeliveryCount']))
    return [f'{first}-{last}x{count}' for first, last, count in ranges]


class Queue:
    """A topic with batches of the given sizes, and a share group that has one member."""

    def __init__(self, t, *sizes, configs=None, partitions=1):
        self.t, self.topic, self.group, self.member = t, t.topic(partitions), t.group(), wire.new_uuid()
        self.id = t.topic_id(self.topic)
        configs = {'auto.offset.reset': 'earliest', **(configs or {})}
        assert configure(t, self.group, configs) == 'NONE'
        assert t.until(lambda: all(configs_of(t, self.group)[f'share.{k}'] == str(v) for k, v in configs.items()))
        self.produce(*sizes)
        self.join()

    def produce(self, *sizes, txn=None, **batch):
        for size in sizes:
            got = self.t.produce(self.topic, wire.batch([b'v'] * size, txn=bool(txn), **batch), txn=txn)
            assert got.startswith('NONE'), got

    def beat(self, topics=None):
        got = heartbeat(self.t, self.group, self.member, self.epoch, topics)
        self.epoch = got['MemberEpoch']
        return got

    def join(self):
        self.epoch = 0
        assert self.t.until(lambda: assigned(self.beat([self.topic])), 15, 0.2)

    def leave(self):
        return heartbeat(self.t, self.group, self.member, -1)

    def offsets(self):
        return offsets(self.t, self.group, self.topic)[1][2:]


class Session:
    """A share session on its own connection. An acknowledgement is (first offset, last offset, type, ...)."""

    def __init__(self, queue):
        self.queue, self.conn, self.member, self.epoch = queue, queue.t.connect(), wire.new_uuid(), 0

    def call(self, api, acks, version=2, topic=None, partition=0, **body):
        batches = [dict(FirstOffset=first, LastOffset=last, AcknowledgeTypes=types) for first, last, *types in acks]
        topics = [dict(TopicId=topic or self.queue.id, Partitions=[dict(PartitionIndex=partition, AcknowledgementBatches=batches)])]
        body = dict(GroupId=self.queue.group, MemberId=self.member, ShareSessionEpoch=self.epoch, Topics=topics) | body
        self.last = self.conn.call(api, version, body)
        if not self.last['ErrorCode']:
            self.epoch = body['ShareSessionEpoch'] + 1
        return [p for x in self.last['Responses'] for p in x['Partitions']]

    def fetch(self, *acks, wait=5000, **body):
        """The errors and acquired ranges of each partition in the response."""
        def summary(p):
            errors = [f'{key} {err(p[key])}' for key in ('ErrorCode', 'AcknowledgeErrorCode') if p[key]]
            return ' '.join(errors + merged(p['AcquiredRecords']))
        got = self.call('ShareFetch', acks, **dict(MaxWaitMs=wait, MinBytes=1, MaxRecords=500, BatchSize=500) | body)
        return code(self.last) if self.last['ErrorCode'] else sorted(map(summary, got))

    def poll(self, *acks, **body):
        """A fetch that is expected to acquire nothing."""
        return self.fetch(*acks, wait=300, **body)

    def ack(self, *acks, **body):
        got = self.call('ShareAcknowledge', acks, **body)
        return code(self.last) if self.last['ErrorCode'] else [code(p) for p in got]

    def batches(self):
        return [b['base'] for b in wire.read_batches(self.last['Responses'][0]['Partitions'][0]['Records'])]


@case('share/heartbeat-validation')
def _(t):
    q = Queue(t)
    requests = dict(
        no_group=('', 'm', 0, ['t']), blank_group=(' ', 'm', 0, ['t']), no_member=(q.group, '', 0, ['t']), null_topics=(q.group, 'm', 0),
        no_topics=(q.group, 'm', 0, []), empty_rack=(q.group, 'm', 0, ['t'], ''), static_leave=(q.group, q.member, -2),
        unknown_group=(t.group(), 'm', 1), leave_unknown_group=(t.group(), 'm', -1), unknown_member=(q.group, 'm', 1),
        leave_unknown_member=(q.group, 'm', -1), future_epoch=(q.group, q.member, q.epoch + 5), long_member=(q.group, 'm' * 37, 0, ['t']))
    return {name: code(heartbeat(t, *request)) for name, request in requests.items()}


@case('share/membership')
def _(t):
    def state():
        got = describe(t, q.group)
        listed = t.call('ListGroups', 5, TypesFilter=['Share'])['Groups']
        return [code(got), got['GroupState'], got['AssignorName'], [assigned(m) for m in got['Members']],
                [[g['ProtocolType'], g['GroupState'], g['GroupType']] for g in listed if g['GroupId'] == q.group]]

    def shown(got):
        return [code(got), got['MemberId'] == q.member, min(got['MemberEpoch'], 1), got['HeartbeatIntervalMs'], assigned(got)]
    q = Queue(t, partitions=2)
    return dict(plain=shown(q.beat()), full=shown(q.beat([q.topic])), stable=state(), in_use=delete_group(t, q.group),
                left=shown(q.leave()),
                empty=state(), deleted=delete_group(t, q.group), gone=state(), offsets=offsets(t, q.group), nameless=code(describe(t, '')),
                missing_topic=shown(heartbeat(t, t.group(), q.member, 0, [t.name()])))


@case('share/other-group-types')
def _(t):
    def as_consumer(group):
        beat = dict(GroupId=group, MemberId='m', RebalanceTimeoutMs=1000, SubscribedTopicNames=[q.topic], TopicPartitions=[])
        topics = [dict(Name=q.topic, Partitions=[dict(PartitionIndex=0)])]
        return dict(
            join=code(t.join(group)), sync=code(t.sync_raw(group, 1, 'm')), heartbeat=t.heartbeat(group, 1, 'm'), leave=t.leave(group, 'm'),
            consumer=code(t.call('ConsumerGroupHeartbeat', 1, **beat)), commit=[t.commit(group, q.topic, 0, version=v) for v in (8, 9)],
            committed=t.committed(group, q.topic), describe=code(t.call('DescribeGroups', 6, Groups=[group])['Groups'][0]),
            delete_offsets=code(t.call('OffsetDelete', 0, GroupId=group, Topics=topics)))

    def as_share(group):
        return [code(heartbeat(t, group, 'm', 0, [q.topic])), code(describe(t, group)), offsets(t, group), alter(t, group, q.topic, 0),
                delete_offsets(t, group, q.topic)]
    q, classic, simple = Queue(t), t.group(), t.group()
    q.leave()
    t.stable(classic)
    t.commit(simple, q.topic, 0)
    return dict(share=as_consumer(q.group), classic=as_share(classic), simple=as_share(simple))


@case('share/configs')
def _(t):
    values = {
        'auto.offset.reset': ['none', 'EARLIEST', 'by_duration', 'by_duration:P1DT2H3M4.5S', 'by_duration:-PT1H', 'by_duration:P1M',
                              'by_duration:pt0s', 'by_duration:PT', 'by_duration:1h'],
        'isolation.level': ['read_committed', 'x'], 'record.lock.duration.ms': [999, 60000, 60001], 'delivery.count.limit': [1, 2, 10, 11],
        'partition.max.record.locks': [99, 100, 4000, 4001], 'session.timeout.ms': [60000, 60001], 'heartbeat.interval.ms': [15000, 15001],
        'renew.acknowledge.enable': ['false', 'x']}
    return {f'{k}={v}': configure(t, t.name(), {k: v}) for k in values for v in values[k]} | configs_of(t, t.name())


@case('share/sessions')
def _(t):
    q = Queue(t, 3)
    s = Session(q)
    return dict(
        unknown=[s.poll(ShareSessionEpoch=1), s.poll(ShareSessionEpoch=-1), s.ack(ShareSessionEpoch=1), s.ack(ShareSessionEpoch=-1)],
        ack_opens=s.ack(), open_with_acks=s.poll((0, 0, ACCEPT)), opened=s.fetch(), lock_ms=s.last['AcquisitionLockTimeoutMs'],
        wrong_epoch=[s.poll(ShareSessionEpoch=5), s.ack(ShareSessionEpoch=5), s.poll(ShareSessionEpoch=-2)], idle=s.poll(),
        implicit=[q.produce(1), s.fetch(Topics=[])], reopened=s.poll(ShareSessionEpoch=0), still_held=s.ack((0, 0, ACCEPT)),
        forgotten=[q.produce(1), s.poll(Topics=[], ForgottenTopicsData=[dict(TopicId=q.id, Partitions=[0])])], added=s.fetch(),
        closed=s.poll((1, 1, ACCEPT), (3, 4, ACCEPT), ShareSessionEpoch=-1), after=s.poll(ShareSessionEpoch=1), released=Session(q).fetch())


@case('share/disconnect-releases')
def _(t):
    q = Queue(t, 3)
    s = Session(q)
    first = s.fetch()
    s.conn.close()
    s.conn = t.connect()
    return [first, Session(q).fetch(), s.poll()]


@case('share/fetch-validation')
def _(t):
    q = Queue(t)
    requests = dict(
        null_group=dict(GroupId=None), null_member=dict(MemberId=None), empty_member=dict(MemberId=''),
        long_member=dict(MemberId='m' * 37),
        unknown_partition=dict(partition=7), negative_partition=dict(partition=-1), nothing=dict(Topics=[]), mode=dict(ShareAcquireMode=2),
        renew_and_fetch=dict(IsRenewAck=True))
    return {name: Session(q).poll(**body) for name, body in requests.items()}


@case('share/acquire-limits')
def _(t):
    s = Session(Queue(t, *[4] * 10))
    requests = dict(
        whole_batch=dict(MaxRecords=1), two_batches=dict(MaxRecords=5), exact=dict(MaxRecords=2, ShareAcquireMode=1),
        across=dict(MaxRecords=3, ShareAcquireMode=1), rest=dict(MaxRecords=1), one_byte=dict(MaxBytes=1), split=dict(BatchSize=5))
    return {name: [s.fetch(**body), s.batches()] for name, body in requests.items()}


@case('share/fetch-without-capacity')
def _(t):
    q = Queue(t, 1)
    s = Session(q)
    return [s.fetch(), q.produce(2), s.poll(MaxRecords=0), s.poll(MinBytes=100000), q.produce(2), s.poll(MaxBytes=0)]


@case('share/in-flight-limit')
def _(t):
    s = Session(Queue(t, 60, 60, 60, configs={'partition.max.record.locks': 100}))
    return [s.fetch(), s.poll(), s.ack((1, 119, ACCEPT)), s.poll(), s.ack((0, 0, RELEASE)), s.fetch(), s.fetch((0, 0, ACCEPT))]


@case('share/acknowledge')
def _(t):
    q = Queue(t, 6)
    s = Session(q)
    return [q.offsets(), s.fetch(), s.ack((0, 4, ACCEPT, RELEASE, REJECT, GAP, RELEASE)), s.fetch(), s.ack((1, 1, ACCEPT), (4, 5, ACCEPT)),
            s.last['AcquisitionLockTimeoutMs'], s.poll((0, 5, ACCEPT))]


@case('share/acknowledge-validation')
def _(t):
    q = Queue(t, 10)
    s, other = Session(q), Session(q)
    s.fetch()
    other.poll()
    acks = dict(
        reversed=[(3, 2, ACCEPT)], overlap=[(0, 3, ACCEPT), (2, 4, ACCEPT)], unordered=[(4, 4, ACCEPT), (2, 2, ACCEPT)], no_type=[(0, 0)],
        touching=[(0, 1, ACCEPT), (1, 2, ACCEPT)], too_few_types=[(0, 2, ACCEPT, ACCEPT)], bad_type=[(0, 0, 5)],
        unflagged_renew=[(0, 0, RENEW)],
        past_end=[(8, 10, ACCEPT)], beyond=[(20, 2**63 - 1, ACCEPT)], negative=[(-5, -3, ACCEPT)], none=[], valid=[(5, 5, ACCEPT)],
        twice=[(5, 5, ACCEPT)], partly=[(3, 3, ACCEPT), (5, 5, ACCEPT)], rolled_back=[(3, 3, ACCEPT)])
    return {name: s.ack(*batches) for name, batches in acks.items()} | dict(
        other_member=other.ack((7, 7, ACCEPT)), in_fetch=other.poll((7, 7, ACCEPT)),
        unknown_topic=s.ack((0, 0, ACCEPT), topic=wire.new_uuid()),
        unknown_partition=s.ack((0, 0, ACCEPT), partition=9), all=s.ack((0, 2, ACCEPT), (4, 4, ACCEPT), (6, 9, ACCEPT)),
        below_start=s.ack((0, 0, ACCEPT)), nothing_in_flight=s.ack((10, 10, ACCEPT)))


@case('share/renew')
def _(t):
    def renew(enabled):
        s = Session(Queue(t, 2, configs={'renew.acknowledge.enable': enabled}))
        return [s.fetch(), s.ack((0, 1, RENEW), IsRenewAck=True), s.ack((0, 1, RENEW), version=1),
                s.fetch((0, 1, RENEW, ACCEPT), IsRenewAck=True, wait=0, MinBytes=0, MaxBytes=0, MaxRecords=0), s.ack((0, 0, ACCEPT))]
    return [renew('true'), renew('false')]


def release_until_archived(s):
    deliveries = [s.fetch()]
    while any(deliveries[-1]):
        s.ack(*[(r['FirstOffset'], r['LastOffset'], RELEASE) for r in s.last['Responses'][0]['Partitions'][0]['AcquiredRecords']])
        deliveries.append(s.poll())
    return deliveries


@case('share/delivery-limit')
def _(t):
    return {limit: release_until_archived(Session(Queue(t, size, configs={'delivery.count.limit': limit})))
            for limit, size in ((2, 4), (3, 2), (5, 4), (6, 8))}


@case('share/offset-reset')
def _(t):
    def start(strategy):
        q = Queue(t, configs={'auto.offset.reset': strategy})
        q.produce(2, base_ts=wire.now_ms() - 7_200_000)
        q.produce(2)
        s = Session(q)
        return [s.fetch(wait=1500), q.produce(1), s.fetch()]
    return [start('latest'), start('by_duration:PT1H')]


@case('share/transactions')
def _(t):
    def read(level):
        q, txn = Queue(t, configs={'isolation.level': level}), t.txn_id()
        pid, epoch = t.producer(txn)
        for seq, commit in ((0, True), (2, False), (4, True), (6, None)):
            t.add_partitions(txn, pid, epoch, q.topic)
            q.produce(2, pid=pid, epoch=epoch, seq=seq, txn=txn)
            if commit is not None:
                t.end(txn, pid, epoch, commit)
        return Session(q).fetch()
    return [read('read_committed'), read('read_uncommitted')]


@case('share/records-deleted-in-flight')
def _(t):
    q = Queue(t, 4, 4, 4)
    s = Session(q)
    first = s.fetch(MaxRecords=1)
    t.call('DeleteRecords', 2, Topics=[dict(Name=q.topic, Partitions=[dict(PartitionIndex=0, Offset=8)])], TimeoutMs=5000)
    return [first, t.until(lambda: [x for x in s.poll() if x]), s.ack((0, 1, ACCEPT), (2, 3, RELEASE)), s.poll()]


@case('share/topic-deleted')
def _(t):
    q = Queue(t, 2)
    s = Session(q)
    s.fetch()
    t.call('DeleteTopics', 5, TopicNames=[q.topic], TimeoutMs=5000)
    return [t.until(lambda: assigned(q.beat()) == [], pause=0.2), s.ack((0, 1, ACCEPT)), offsets(t, q.group)]


@case('share/offsets')
def _(t):
    q, new, unused = Queue(t, 5, 5), t.group(), t.topic()
    s = Session(q)
    s.fetch()
    s.ack((2, 4, ACCEPT))
    return dict(
        lag=q.offsets(), all=offsets(t, q.group), unknown_topic=offsets(t, q.group, t.name()), unused=offsets(t, q.group, unused),
        unknown_group=[offsets(t, new), offsets(t, new, q.topic), delete_offsets(t, new, q.topic)],
        nameless=[offsets(t, ''), alter(t, '', q.topic, 0), delete_offsets(t, '', q.topic)],
        in_use=[alter(t, q.group, q.topic, 0), delete_offsets(t, q.group, q.topic)],
        left=[s.ack((0, 1, ACCEPT), (5, 9, ACCEPT)), code(q.leave())],
        alter_unknown=[alter(t, q.group, t.name(), 0), alter(t, q.group, q.topic, 0, 5)],
        altered=[alter(t, q.group, q.topic, 3), q.offsets()],
        creates=[alter(t, new, q.topic, 7), describe(t, new)['GroupState'], offsets(t, new)],
        unset=[alter(t, new, q.topic, -1), offsets(t, new)],
        delete_unknown=[delete_offsets(t, q.group, t.name()), delete_offsets(t, q.group, unused), delete_offsets(t, q.group)],
        deleted=[delete_offsets(t, q.group, q.topic), offsets(t, q.group)])
