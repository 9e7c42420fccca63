"""Requests that name the same thing twice, fetch sessions that lose their partitions, bad cursors, and gaps in offset deltas."""
import wire
from kit import case
from wire import err

TOPIC = 2


def codes(entries):
    return [err(e['ErrorCode']) for e in entries]


def nested(topics, key='Partitions'):
    """The error of each partition. Clients do not depend on how partitions are grouped into topic entries."""
    return [code for topic in topics for code in codes(topic[key])]


def distinct(entries):
    """Clients key results by name. Kafka repeats some of them, and klog deliberately does not."""
    return sorted(set(entries))


@case('repeats/topics')
def _(t):
    name, other, topic = t.name(), t.name(), t.topic()
    specs = [dict(Name=n, NumPartitions=1, ReplicationFactor=1) for n in (name, name, other)]
    created = t.call('CreateTopics', 7, Topics=specs, timeoutMs=5000)['Topics']
    grown = t.call('CreatePartitions', 3, Topics=[dict(Name=topic, Count=n, Assignments=None) for n in (2, 3)], TimeoutMs=5000)
    by_id = dict(TopicId=t.topic_id(topic))

    def delete(*topics):
        return codes(t.call('DeleteTopics', 6, Topics=list(topics), TimeoutMs=5000)['Responses'])
    return dict(create=sorted(codes(created)), grow=codes(grown['Results']), delete_ids=delete(by_id, by_id),
                delete_name_and_id=distinct(delete(dict(Name=topic), by_id)), partitions=len(t.metadata(topic)['Partitions']))


@case('repeats/alter-configs')
def _(t):
    topic = t.topic()

    def alter(api, *resources):
        body = [dict(ResourceType=TOPIC, ResourceName=topic, Configs=[dict(Name='retention.ms', Value=v) for v in values])
                for values in resources]
        return codes(t.call(api, 1, Resources=body)['Responses'])
    # Kafka does not respond to an AlterConfigs request that repeats a resource.
    return dict(resource=distinct(alter('IncrementalAlterConfigs', ['1000000'], ['2000000'])),
                key=[alter(api, ['1000000', '2000000']) for api in ('AlterConfigs', 'IncrementalAlterConfigs')])


@case('repeats/describe-configs')
def _(t):
    topic = t.topic()
    resources = [dict(ResourceType=TOPIC, ResourceName=topic, ConfigurationKeys=[key]) for key in ('retention.ms', 'segment.ms')]
    return sorted(c['Name'] for r in t.call('DescribeConfigs', 4, Resources=resources)['Results'] for c in r['Configs'])


@case('repeats/delete-records')
def _(t):
    topic = t.topic()
    t.fill(topic, b'a', b'b', b'c', b'd', b'e')

    def delete(*entries):
        topics = [dict(Name=topic, Partitions=[dict(PartitionIndex=0, Offset=o) for o in offsets]) for offsets in entries]
        got = t.call('DeleteRecords', 2, Topics=topics, TimeoutMs=5000)['Topics']
        return [[[err(p['ErrorCode']), p['LowWatermark']] for each in got for p in each['Partitions']], t.offsets(topic, -2)]
    return dict(partition=delete([2, 1]), topic=delete([4], [3]))


@case('accidents/partition-reassigned-twice')
def _(t):
    topics = [dict(Name=t.topic(), Partitions=[dict(PartitionIndex=0, Replicas=[t.node()])] * 2)]
    return nested(t.call('AlterPartitionReassignments', 0, Topics=topics)['Responses'])


@case('repeats/partitions')
def _(t):
    topic = t.topic()
    elected = t.call('ElectLeaders', 2, TopicPartitions=[dict(Topic=topic, Partitions=[0, 0])])
    listed = t.call('ListOffsets', 7, ReplicaId=-1, Topics=[dict(Name=topic, Partitions=[dict(PartitionIndex=0, Timestamp=-1)])] * 2)
    epochs = t.call('OffsetForLeaderEpoch', 4, Topics=[dict(Topic=topic, Partitions=[dict(Partition=0, LeaderEpoch=0)] * 2)])
    return dict(elect=nested(elected['ReplicaElectionResults'], 'PartitionResult'),
                list_offsets=nested(listed['Topics']), epochs=nested(epochs['Topics']))


@case('repeats/groups')
def _(t):
    topic, group = t.topic(2), t.group()
    offsets = [dict(PartitionIndex=p, CommittedOffset=o, CommittedMetadata='') for p, o in ((0, 5), (0, 3), (1, 7))]
    out = dict(commit=nested(t.call('OffsetCommit', 8, GroupId=group, Topics=[dict(Name=topic, Partitions=offsets)])['Topics']))
    got = t.call('OffsetFetch', 8, Groups=[dict(GroupId=group, Topics=[dict(Name=topic, PartitionIndexes=[p])]) for p in (0, 1)])
    out['fetch'] = [[p['CommittedOffset'] for each in g['Topics'] for p in each['Partitions']] for g in got['Groups']]
    got = t.call('OffsetDelete', 0, GroupId=group, Topics=[dict(Name=topic, Partitions=[dict(PartitionIndex=0)] * 2)])
    return dict(out, delete_offsets=nested(got['Topics']), delete=codes(t.call('DeleteGroups', 2, GroupsNames=[group] * 2)['Results']))


@case('repeats/quotas')
def _(t):
    entry = dict(Entity=[dict(EntityType='client-id', EntityName=t.name())], Ops=[dict(Key='producer_byte_rate', Value=1e9)])

    def alter(*entries):
        return codes(t.call('AlterClientQuotas', 1, Entries=list(entries), ValidateOnly=True)['Entries'])
    return dict(entity=alter(entry, entry), key=alter(dict(entry, Ops=entry['Ops'] * 2)))


def lookups(t):
    topic, group, txn = t.topic(), t.group(), t.txn_id()
    t.commit(group, topic, 1)
    t.producer(txn)
    twice = [dict(Name=topic, PartitionIndexes=[0, 0])]
    dirs = t.call('DescribeLogDirs', 4, Topics=[dict(Topic=topic, Partitions=[0, 0])])['Results']
    return dict(groups=codes(t.call('DescribeGroups', 5, Groups=[group] * 2)['Groups']),
                consumer_groups=codes(t.call('ConsumerGroupDescribe', 0, GroupIds=[group] * 2)['Groups']),
                coordinators=codes(t.call('FindCoordinator', 4, CoordinatorKeys=[group] * 2)['Coordinators']),
                offsets=nested(t.call('OffsetFetch', 7, GroupId=group, Topics=twice)['Topics']),
                producers=nested(t.call('DescribeProducers', 0, Topics=twice)['Topics']),
                transactions=codes(t.call('DescribeTransactions', 0, TransactionalIds=[txn] * 2)['TransactionStates']),
                topics=codes(t.call('DescribeTopicPartitions', 0, Topics=[dict(Name=topic)] * 2)['Topics']),
                log_dirs=[p['PartitionIndex'] for d in dirs for each in d['Topics'] for p in each['Partitions']])


@case('repeats/lookups')
def _(t):
    return {api: distinct(results) for api, results in lookups(t).items()}


@case('repeats/topic-entries-with-different-partitions')
def _(t):
    topic, group = t.topic(2), t.group()
    indexes = [dict(Name=topic, PartitionIndexes=[p]) for p in (0, 1)]
    partitions = [dict(Topic=topic, Partitions=[p]) for p in (0, 1)]
    dirs = t.call('DescribeLogDirs', 4, Topics=partitions)['Results']
    return dict(offsets=nested(t.call('OffsetFetch', 7, GroupId=group, Topics=indexes)['Topics']),
                producers=nested(t.call('DescribeProducers', 0, Topics=indexes)['Topics']),
                elect=nested(t.call('ElectLeaders', 2, TopicPartitions=partitions)['ReplicaElectionResults'], 'PartitionResult'),
                log_dirs=sorted(p['PartitionIndex'] for d in dirs for each in d['Topics'] for p in each['Partitions']))


class Session:
    """A fetch session for partition 0 of topics, which are names before version 13 and ids from then on."""

    def __init__(self, t, version):
        self.t, self.version, self.id, self.epoch = t, version, 0, 0

    def fetch(self, add=(), forget=()):
        key = 'TopicId' if self.version >= 13 else 'Topic'
        got = self.t.call('Fetch', self.version, SessionId=self.id, SessionEpoch=self.epoch,
                          Topics=[{key: topic, 'Partitions': [dict(Partition=0, PartitionMaxBytes=1000)]} for topic in add],
                          ForgottenTopicsData=[{key: topic, 'Partitions': [0]} for topic in forget])
        self.id, self.epoch = self.id or got['SessionId'], self.epoch + 1
        return [err(got['ErrorCode']), got['SessionId'] != 0, nested(got['Responses'])]


@case('fetch/empty-sessions')
def _(t):
    topic, empty, emptied = t.topic(), Session(t, 12), Session(t, 12)
    filled = Session(t, 16)
    return dict(filled=[filled.fetch(), filled.fetch([t.topic_id(topic)])], empty=[empty.fetch(), empty.fetch(), empty.fetch([topic])],
                emptied=[emptied.fetch([topic]), emptied.fetch(forget=[topic]), emptied.fetch([topic])])


def delete_and_recreate(t, version):
    topic, session = t.topic(), Session(t, version)
    out = [session.fetch([t.topic_id(topic) if version >= 13 else topic]), session.fetch()]
    t.call('DeleteTopics', 5, TopicNames=[topic], TimeoutMs=5000)
    assert t.until(lambda: t.offsets(topic, -1) == 'UNKNOWN_TOPIC_OR_PARTITION')
    out += [session.fetch(), session.fetch()]
    t.create(topic)
    t.ready(topic)
    return [*out, session.fetch()]


@case('fetch/session-of-a-deleted-topic')
def _(t):
    return delete_and_recreate(t, 12)


@case('fetch/session-of-a-deleted-topic-id')
def _(t):
    return delete_and_recreate(t, 16)


@case('produce/compressed-batch-with-a-gap-in-its-header')
def _(t):
    return t.produce(t.topic(), wire.batch([dict(delta=0), dict(delta=2)], codec=1, last_delta=2))


@case('metadata/invalid-cursors')
def _(t):
    first, second = sorted([t.topic(2), t.topic(2)])

    def describe(topics, name, index, limit=2000):
        got = t.call('DescribeTopicPartitions', 0, Topics=[dict(Name=n) for n in topics], ResponsePartitionLimit=limit,
                     Cursor=dict(TopicName=name, PartitionIndex=index))
        return [[[err(each['ErrorCode']), [p['PartitionIndex'] for p in each['Partitions']]] for each in got['Topics']],
                bool(got['NextCursor'])]
    both, missing = [first, second], first + '-missing'
    return dict(not_requested=describe([second], first, 0), negative=describe(both, first, -1), negative_of_all=describe([], first, -1),
                at_end=describe(both, first, 2), past_end=describe(both, first, 9), empty_name=describe(both, '', 0),
                missing=describe([missing, second], missing, 1), limit_0=describe(both, first, 1, 0))


@case('accidents/offset-delta-gaps-in-a-compressed-batch')
def _(t):
    def produce(deltas, **more):
        topic = t.topic()
        got = t.produce(topic, wire.batch([dict(value=b'v', delta=d) for d in deltas], **more))
        return [got, [r['offset'] for b in t.batches(topic) for r in b['records']], t.offsets(topic, -1)]
    return dict(gap=produce([0, 2], codec=1, last_delta=1),
                descending=produce([1, 0], codec=1, last_delta=1), repeated=produce([0, 0], codec=1, last_delta=1))
