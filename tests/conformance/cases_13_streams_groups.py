"""Streams groups (KIP-1071): StreamsGroupHeartbeat and StreamsGroupDescribe.

Heartbeat intervals and the initial delay are left out, since klog's defaults are shorter on purpose.
"""
import wire
from kit import case
from wire import err

GROUP_RESOURCE, TOPIC_RESOURCE = 32, 2
STATUSES = ['STALE_TOPOLOGY', 'MISSING_SOURCE_TOPICS', 'INCORRECTLY_PARTITIONED_TOPICS', 'MISSING_INTERNAL_TOPICS', 'SHUTDOWN_APPLICATION',
            'ASSIGNMENT_DELAYED', 'MISSING_CLIENT_TAGS']
KINDS = ['ActiveTasks', 'StandbyTasks', 'WarmupTasks']


def configure(t, group, configs):
    entries = [dict(Name=f'streams.{k}', Value=str(v)) for k, v in configs.items()]
    resource = dict(ResourceType=GROUP_RESOURCE, ResourceName=group, Configs=entries)
    return err(t.call('IncrementalAlterConfigs', 1, Resources=[resource])['Responses'][0]['ErrorCode'])


def configs_of(t, kind, name):
    got = t.call('DescribeConfigs', 4, Resources=[dict(ResourceType=kind, ResourceName=name, ConfigurationKeys=None)])
    return {c['Name']: c['Value'] for c in got['Results'][0]['Configs']}


def new_group(t, configs=None):
    """A group that assigns without delays."""
    group = t.group()
    assert configure(t, group, {'initial.rebalance.delay.ms': 0, 'assignment.interval.ms': 0} | (configs or {})) == 'NONE'
    assert t.until(lambda: configs_of(t, GROUP_RESOURCE, group)['streams.assignment.interval.ms'] == '0')
    return group


def part(name, *sources, **more):
    return dict(SubtopologyId=name, SourceTopics=[*sources], **more)


def topology(*parts, epoch=0):
    return dict(Epoch=epoch, Subtopologies=[*parts])


def tasks(ids):
    return sorted(f"{x['SubtopologyId']}_{p}" for x in ids for p in x['Partitions'])


def describe(t, group, version=1, **more):
    return t.call('StreamsGroupDescribe', version, GroupIds=[group], **more)['Groups'][0]


def listing(t, group, **filters):
    groups = t.call('ListGroups', 5, **filters)['Groups']
    return [[g['GroupType'], g['ProtocolType'], g['GroupState']] for g in groups if g['GroupId'] == group]


class Member:
    """A thread of an application. It reports the tasks of the last response as its own."""

    def __init__(self, t, group, topology, version=1, **fields):
        self.t, self.group, self.topology, self.version, self.fields = t, group, topology, version, fields
        self.id, self.epoch, self.last = wire.new_uuid(), 0, None
        self.owned = {kind: [] for kind in KINDS}

    def send(self, **fields):
        body = dict(GroupId=self.group, MemberId=self.id, MemberEpoch=self.epoch, InstanceId=self.fields.get('InstanceId')) | self.owned
        if fields.get('MemberEpoch', self.epoch) == 0:
            body |= dict(RebalanceTimeoutMs=60000, Topology=self.topology, ProcessId=self.id, ClientTags=[])
            body |= dict.fromkeys(KINDS, []) | self.fields
        self.last = self.t.call('StreamsGroupHeartbeat', self.version, **body | fields)
        return self.last

    def beat(self, **fields):
        got = self.send(**fields)
        if got['ErrorCode'] == 0:
            self.epoch = got['MemberEpoch']
            self.owned |= {kind: got[kind] for kind in KINDS if got[kind] is not None}
        return err(got['ErrorCode'])

    def statuses(self):
        return sorted(STATUSES[s['StatusCode']] for s in self.last['Status'])

    def held(self, kind='ActiveTasks'):
        return tasks(self.owned[kind])


def settle(t, *members):
    def is_stable():
        for member in members:
            assert member.beat() == 'NONE', member.last
        return describe(t, members[0].group)['GroupState'] == 'Stable'
    assert t.until(is_stable), members[0].last
    is_stable()


def running(t, partitions=2, **fields):
    """A topic, and the only member of a stable group that reads it."""
    topic = t.topic(partitions)
    member = Member(t, new_group(t), topology(part('0', topic)), **fields)
    settle(t, member)
    return topic, member


@case('streams/join')
def _(t):
    topic = t.topic(3)
    out = {}
    for version in (0, 1):
        member = Member(t, new_group(t), topology(part('0', topic)), version)
        member.beat()
        keys = ['TaskOffsetIntervalMs', 'AcceptableRecoveryLagLegacy', 'AcceptableRecoveryLag', 'TopologyDescriptionRequired']
        first = [member.last['MemberId'] == member.id, member.epoch > 0, member.statuses(), [member.last.get(key) for key in keys]]
        settle(t, member)
        out[version] = dict(first=first, tasks=member.held(), unchanged=[member.last[kind] for kind in KINDS])
    return out


@case('streams/join-refused')
def _(t):
    topic = t.topic()
    one = [dict(SubtopologyId='0', Partitions=[0])]

    def ask(**fields):
        got = Member(t, t.group(), topology(part('0', topic))).send(**fields)
        return [err(got['ErrorCode']), got['ErrorMessage'] is not None]
    return dict(good=ask(), empty_group=ask(GroupId=''), empty_member=ask(MemberId=''),
                empty_instance=ask(InstanceId=''), empty_rack=ask(RackId=''),
                no_timeout=ask(RebalanceTimeoutMs=-1), no_topology=ask(Topology=None), null_tasks=ask(ActiveTasks=None),
                active=ask(ActiveTasks=one), standby=ask(StandbyTasks=one), warmup=ask(WarmupTasks=one), epoch_minus_3=ask(MemberEpoch=-3),
                static_leave_without_instance=ask(MemberEpoch=-2), unknown_group=ask(MemberEpoch=5),
                leave_unknown_group=ask(MemberEpoch=-1))


@case('streams/topology-refused')
def _(t):
    topic = t.topic()
    middle = t.name('repartition')

    def ask(*parts):
        return Member(t, t.group(), topology(*parts)).beat()
    return dict(
        regex=ask(part('0', SourceTopicRegex=['a.*'])), bad_name=ask(part('0', 'a b')), internal=ask(part('0', '__consumer_offsets')),
        bad_changelog=ask(part('0', topic, StateChangelogTopics=[dict(Name='')])),
        changelog_with_partitions=ask(part('0', topic, StateChangelogTopics=[dict(Name=t.name(), Partitions=2)])),
        repartition_without_writer=ask(part('0', topic, RepartitionSourceTopics=[dict(Name=middle)])),
        cycle=ask(part('0', RepartitionSourceTopics=[dict(Name=middle)], RepartitionSinkTopics=[middle])))


@case('streams/strangers-and-epochs')
def _(t):
    _, member = running(t)

    def ask(**fields):
        return err(member.send(**fields)['ErrorCode'])
    return dict(good=ask(), unknown_member=ask(MemberId='nobody'), newer=ask(MemberEpoch=member.epoch + 1),
                leave_unknown=ask(MemberId='nobody', MemberEpoch=-1), topology_again=ask(Topology=member.topology),
                some_tasks=ask(StandbyTasks=None),
                unknown_subtopology=ask(ActiveTasks=[dict(SubtopologyId='9', Partitions=[0])]),
                unknown_partition=ask(ActiveTasks=[dict(SubtopologyId='0', Partitions=[9])]), again=ask(),
                rejoin=[member.beat(MemberEpoch=0), tasks(member.last['ActiveTasks'])])


@case('streams/changed-topology')
def _(t):
    topic, member = running(t)
    other = t.topic()

    def join(source, epoch):
        return Member(t, member.group, topology(part('0', source), epoch=epoch)).beat()
    out = dict(changed=join(other, 0), changed_with_next_epoch=join(other, 1), same_with_next_epoch=join(topic, 1))
    member.beat(MemberEpoch=-1)
    return out | dict(changed_while_empty=join(other, 0), next_epoch_while_empty=join(other, 1))


@case('streams/missing-source-topic')
def _(t):
    topic = t.name()
    member = Member(t, new_group(t), topology(part('0', topic)))
    member.beat()
    described = describe(t, member.group)
    before = dict(statuses=member.statuses(), named=topic in member.last['Status'][0]['StatusDetail'], tasks=member.held(),
                  state=described['GroupState'], subtopologies=len(described['Topology']['Subtopologies']), created=t.exists(topic),
                  listed=listing(t, member.group))
    t.create(topic, 2)
    settle(t, member)
    return [before, member.statuses(), member.held()]


@case('streams/internal-topics')
def _(t):
    left, right = t.topic(3), t.topic(5)
    middle, fixed, changelog = t.name('repartition'), t.name('fixed'), t.name('changelog')
    compact = [dict(Key='cleanup.policy', Value='compact')]
    member = Member(t, new_group(t), topology(
        part('0', left, RepartitionSinkTopics=[middle, fixed]),
        part('1', right, RepartitionSourceTopics=[dict(Name=middle)], StateChangelogTopics=[dict(Name=changelog, TopicConfigs=compact)],
             CopartitionGroups=[dict(SourceTopics=[0], RepartitionSourceTopics=[0])]),
        part('2', RepartitionSourceTopics=[dict(Name=fixed, Partitions=2, ReplicationFactor=1)])))
    member.beat()
    first = member.statuses()
    settle(t, member)
    parts = sorted(describe(t, member.group)['Topology']['Subtopologies'], key=lambda x: x['SubtopologyId'])
    shown = [[[x['Partitions'], x['ReplicationFactor'], x['TopicConfigs']]
              for x in p['RepartitionSourceTopics'] + p['StateChangelogTopics']] for p in parts]
    return dict(first=first, partitions=[len(t.metadata(name)['Partitions']) for name in (middle, fixed, changelog)], tasks=member.held(),
                policy=configs_of(t, TOPIC_RESOURCE, changelog)['cleanup.policy'], described=shown)


@case('streams/internal-topic-cannot-be-created')
def _(t):
    topic = t.topic()

    def ask(**spec):
        name = t.name('changelog')
        member = Member(t, new_group(t), topology(part('0', topic, StateChangelogTopics=[dict(Name=name, **spec)])))
        explained = t.until(lambda: member.beat() == 'NONE' and f'Creation failed: {name}' in member.last['Status'][0]['StatusDetail'])
        return [member.statuses(), explained, t.exists(name)]
    return dict(replicas=ask(ReplicationFactor=9), config=ask(TopicConfigs=[dict(Key='retention.ms', Value='x')]))


@case('streams/incorrectly-partitioned')
def _(t):
    two, three = t.topic(2), t.topic(3)

    def ask(*parts):
        member = Member(t, new_group(t), topology(*parts))
        return [member.beat(), member.statuses(), member.held(), describe(t, member.group)['GroupState']]
    return dict(join=ask(part('0', two, three, CopartitionGroups=[dict(SourceTopics=[0, 1])])),
                changelog=ask(part('0', two, StateChangelogTopics=[dict(Name=three)])), merge=ask(part('0', two, three))[:2])


@case('streams/tasks-are-revoked-before-they-move')
def _(t):
    _, first = running(t, 4)
    second = Member(t, first.group, first.topology)
    owned = dict(first.owned)
    second.beat()
    t.until(lambda: first.beat(**owned) and len(first.held()) < 4)
    second.beat()
    during = [len(first.held()), second.held(), describe(t, first.group)['GroupState']]
    settle(t, first, second)
    after = [len(first.held()), sorted(first.held() + second.held())]
    left = [second.beat(MemberEpoch=-1), second.epoch]
    settle(t, first)
    return dict(during=during, after=after, left=left, alone=first.held())


@case('streams/standbys-and-endpoints')
def _(t):
    topic = t.topic(2)
    group = new_group(t, {'num.standby.replicas': 1})
    stateful = topology(part('0', topic, StateChangelogTopics=[dict(Name=t.name('changelog'))]), part('1', t.topic(2)))
    first, second = (Member(t, group, stateful, UserEndpoint=dict(Host='h', Port=port)) for port in (1, 65535))
    settle(t, first)
    alone = first.held('StandbyTasks')
    settle(t, first, second)
    got = first.send(EndpointInformationEpoch=-1)

    def count(topics):
        return sum(len(x['Partitions']) for x in topics)
    endpoints = sorted([e['UserEndpoint']['Port'], count(e['ActivePartitions']), count(e['StandbyPartitions'])]
                       for e in got['PartitionsByUserEndpoint'])
    return dict(alone=alone, standbys=sorted(first.held('StandbyTasks') + second.held('StandbyTasks')), endpoints=endpoints,
                own_standby=[bool(set(m.held()) & set(m.held('StandbyTasks'))) for m in (first, second)],
                known=first.send(EndpointInformationEpoch=got['EndpointInformationEpoch'])['PartitionsByUserEndpoint'])


@case('streams/static-member')
def _(t):
    _, first = running(t, InstanceId='i')
    second = Member(t, first.group, first.topology, InstanceId='i')
    epoch = first.epoch
    out = dict(taken=second.beat(), other_id=err(first.send(MemberId='other')['ErrorCode']),
               unknown_instance=err(first.send(InstanceId='other')['ErrorCode']), leave=[first.beat(MemberEpoch=-2), first.epoch])
    out['away'] = [[m['MemberEpoch'], tasks(m['Assignment']['ActiveTasks'])] for m in describe(t, first.group)['Members']]
    out['replaced'] = [second.beat(), second.held(), first.beat(MemberEpoch=epoch)]
    return out


@case('streams/shutdown-application')
def _(t):
    _, first = running(t)
    second = Member(t, first.group, first.topology)
    settle(t, first, second)
    first.beat(MemberEpoch=-1, ShutdownApplication=True)
    second.beat()
    told = second.statuses()
    second.beat(MemberEpoch=-1)
    third = Member(t, first.group, first.topology)
    third.beat()
    return [told, third.statuses()]


@case('streams/missing-client-tags')
def _(t):
    plain = topology(part('0', t.topic()))

    def ask(version, *tags):
        group = new_group(t, {'rack.aware.assignment.tags': 'zone'})
        member = Member(t, group, plain, version, ClientTags=[dict(Key=k, Value='a') for k in tags])
        settle(t, member)
        return [member.statuses(), member.held()]
    return dict(v0=ask(0), v1=ask(1), tagged=ask(1, 'zone'))


@case('streams/describe')
def _(t):
    _, member = running(t, RackId='r', ProcessId='p', UserEndpoint=dict(Host='h', Port=80), ClientTags=[dict(Key='k', Value='v')])
    offsets = [dict(SubtopologyId='0', Partition=1, Offset=7)]
    member.beat(TaskOffsets=offsets, TaskEndOffsets=offsets)
    got = describe(t, member.group, IncludeAuthorizedOperations=True, IncludeTopologyDescription=True)
    [shown] = got['Members']
    classic = t.group()
    t.stable(classic)
    keys = ['GroupState', 'AuthorizedOperations', 'TopologyDescription', 'TopologyDescriptionStatus', 'AssignorName']
    return dict(group={k: got[k] for k in keys}, epochs=got['GroupEpoch'] == got['AssignmentEpoch'] == shown['MemberEpoch'],
                member={k: v for k, v in shown.items() if k not in ('MemberId', 'MemberEpoch', 'Assignment', 'TargetAssignment')},
                tasks=[[tasks(shown[a][kind]) for kind in KINDS] for a in ('Assignment', 'TargetAssignment')],
                plain=[describe(t, member.group)[k] for k in keys], v0=describe(t, member.group, 0)['GroupState'],
                others=[[err(g['ErrorCode']), g['Topology']] for g in (describe(t, name) for name in ('', t.group(), classic))])


@case('streams/other-group-apis')
def _(t):
    topic, member = running(t)
    group = member.group

    def beat(api, **more):
        return err(t.call(api, 1, GroupId=group, MemberId='m', SubscribedTopicNames=[topic], **more)['ErrorCode'])

    def described(api):
        return err(t.call(api, 1, GroupIds=[group])['Groups'][0]['ErrorCode'])
    classic = t.call('DescribeGroups', 6, Groups=[group])['Groups'][0]
    return dict(listed=[listing(t, group, TypesFilter=kinds) for kinds in ([], ['Streams'], ['consumer', 'classic'])],
                classic=[err(t.join(group)['ErrorCode']), t.heartbeat(group, member.epoch, member.id), t.leave(group, member.id),
                         err(t.sync_raw(group, member.epoch, member.id)['ErrorCode']), err(classic['ErrorCode']), classic['GroupState']],
                consumer=[beat('ConsumerGroupHeartbeat', RebalanceTimeoutMs=60000, TopicPartitions=[]), described('ConsumerGroupDescribe')],
                share=[beat('ShareGroupHeartbeat'), described('ShareGroupDescribe')])


@case('streams/offsets')
def _(t):
    topic, member = running(t)
    group = member.group

    def commit(member_id=member.id, epoch=member.epoch, version=9):
        return t.commit(group, topic, 5, member=member_id, generation=epoch, version=version)

    def fetch(member_id, epoch):
        got = t.call('OffsetFetch', 9, Groups=[dict(GroupId=group, MemberId=member_id, MemberEpoch=epoch, Topics=None)])
        return err(got['Groups'][0]['ErrorCode'])
    deleted = t.call('OffsetDelete', 0, GroupId=group, Topics=[dict(Name=topic, Partitions=[dict(PartitionIndex=0)])])
    out = dict(good=commit(), newer=commit(epoch=member.epoch + 1), older=commit(epoch=0), stranger=commit('nobody'), admin=commit('', -1),
               v8=commit(version=8),
               fetch=[fetch(member.id, member.epoch), fetch(member.id, member.epoch + 1), fetch('nobody', 1), fetch(None, -1)],
               delete=err(deleted['Topics'][0]['Partitions'][0]['ErrorCode']))
    member.beat(MemberEpoch=-1)
    return out | dict(admin_when_empty=commit('', -1), committed=t.committed(group, topic))


@case('streams/offsets-in-a-transaction')
def _(t):
    topic, member = running(t)
    txn = t.txn_id()
    pid, epoch = t.producer(txn)
    topics = [dict(Name=topic, TopicId=t.topic_id(topic), Partitions=[dict(PartitionIndex=0, CommittedOffset=3)])]

    def commit(member_id, generation):
        body = dict(TransactionalId=txn, GroupId=member.group, ProducerId=pid, ProducerEpoch=epoch,
                    GenerationId=generation, MemberId=member_id)
        return [err(t.call('TxnOffsetCommit', v, Topics=topics, **body)['Topics'][0]['Partitions'][0]['ErrorCode']) for v in (5, 6)]
    return dict(good=commit(member.id, member.epoch), newer=commit(member.id, member.epoch + 1), older=commit(member.id, 0),
                stranger=commit('nobody', member.epoch), no_member=commit('', -1), end=t.end(txn, pid, epoch, version=5))


@case('streams/delete')
def _(t):
    topic, member = running(t)

    def delete():
        [got] = t.call('DeleteGroups', 3, GroupsNames=[member.group])['Results']
        return [err(got['ErrorCode']), got['ErrorMessage']]
    t.commit(member.group, topic, 5, member=member.id, generation=member.epoch, version=9)
    busy = delete()
    member.beat(MemberEpoch=-1)
    return dict(busy=busy, state=listing(t, member.group), empty=delete(), again=delete(), committed=t.committed(member.group, topic))


@case('streams/from-classic-and-back')
def _(t):
    topic, group = t.topic(), new_group(t)
    member = Member(t, group, topology(part('0', topic)))
    classic, generation = t.stable(group)
    t.commit(group, topic, 5, member=classic, generation=generation)
    busy = member.beat()
    t.leave(group, classic)
    settle(t, member)
    streams = [listing(t, group), t.committed(group, topic)]
    member.beat(MemberEpoch=-1)
    t.stable(group)
    return dict(busy=busy, streams=streams, classic=[listing(t, group), t.committed(group, topic)])


@case('streams/configs')
def _(t):
    values = {
        'session.timeout.ms': [44999, 45000, 60000, 60001], 'heartbeat.interval.ms': [0, 5000, 15000, 15001],
        'num.standby.replicas': [-1, 2, 3],
        'initial.rebalance.delay.ms': [-1, 0], 'assignment.interval.ms': [-1, 0, 15000, 15001], 'assignor.name': ['sticky', 'other'],
        'rack.aware.assignment.tags': ['', 'a,b', 'a,a'], 'task.offset.interval.ms': [14999, 15000], 'num.warmup.replicas': [20, 21],
        'acceptable.recovery.lag': [-1, 0], 'assignor.offload.enable': ['false'], 'nonsense': [1]}
    defaults = configs_of(t, GROUP_RESOURCE, t.name())
    shown = ['session.timeout.ms', 'num.standby.replicas', 'assignment.interval.ms', 'rack.aware.assignment.tags', 'assignor.name']
    return {f'{k}={v}': configure(t, t.name(), {k: v}) for k in values for v in values[k]} | {k: defaults[f'streams.{k}'] for k in shown}
