"""Users and what they may do. The broker has an authorizer, and everybody logs in with PLAIN and the password `a`: admin is a super user,
bob is not."""

import wire
from kit import case
from wire import batch, err

ANY, TOPIC, GROUP, CLUSTER, TXN = 1, 2, 3, 4, 5
LITERAL, PREFIXED, MATCH = 3, 4, 2
ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS, IDEMPOTENT = range(2, 13)
DENY, ALLOW = 2, 3
THE_CLUSTER = (CLUSTER, 'kafka-cluster')


def login(t, user):
    conn = t.connect()
    assert conn.call('SaslHandshake', 1, dict(Mechanism='PLAIN'))['ErrorCode'] == 0
    assert conn.call('SaslAuthenticate', 2, dict(AuthBytes=f'\0{user}\0a'.encode()))['ErrorCode'] == 0
    return conn


def entry(kind, name, operation, permission=ALLOW, pattern=LITERAL, principal='User:bob', host='*'):
    return dict(ResourceType=kind, ResourceName=name, ResourcePatternType=pattern, Principal=principal, Host=host, Operation=operation,
        PermissionType=permission)


def wanted(kind=ANY, name=None, pattern=ANY, principal=None, host=None, operation=ANY, permission=ANY):
    return dict(ResourceTypeFilter=kind, ResourceNameFilter=name, PatternTypeFilter=pattern, PrincipalFilter=principal, HostFilter=host,
        Operation=operation, PermissionType=permission)


class World:
    """The super user's connection, bob's, and things of every kind; nobody has any rights yet."""

    def __init__(self, t):
        self.t, self.bob = t, login(t, 'bob')
        t._conn = login(t, 'admin')
        self.clear()
        self.topic, self.other, self.missing = t.topic(tag='own'), t.topic(tag='other'), t.name('missing')
        self.group, self.txn = t.name('group'), t.name('txn')
        t.until(lambda: t.call('FindCoordinator', 4, KeyType=0, CoordinatorKeys=[self.group])['Coordinators'][0]['ErrorCode'] == 0)
        t.until(lambda: t.call('FindCoordinator', 4, KeyType=1, CoordinatorKeys=[self.txn])['Coordinators'][0]['ErrorCode'] == 0)
        commit = lambda: t.call('OffsetCommit', 9, GroupId=self.group, Topics=[dict(Name=name, Partitions=[dict(PartitionIndex=0)])
            for name in (self.topic, self.other)])['Topics'][0]['Partitions'][0]['ErrorCode'] == 0
        assert t.until(commit)
        assert t.until(lambda: t.call('InitProducerId', 4, TransactionalId=self.txn, TransactionTimeoutMs=60000)['ErrorCode'] == 0)

    def clear(self):
        got = self.t.call('DeleteAcls', 3, Filters=[wanted()])
        assert got['FilterResults'][0]['ErrorCode'] == 0, got

    def allow(self, *entries):
        got = self.t.call('CreateAcls', 3, Creations=[*entries])['Results']
        assert all(one['ErrorCode'] == 0 for one in got), got
        sure = lambda: sum(len(r['Acls']) for r in self.t.call('DescribeAcls', 3, **wanted())['Resources']) >= len(entries)
        assert self.t.until(sure)

    def ask(self, name, version, **body):
        return self.bob.call(name, version, body)

    def survey(self):
        return {name: ask(self) for name, ask in ASKED.items()}


ASKED = {}


def asks(ask):
    ASKED[ask.__name__] = ask
    return ask


def named(rows, key='Name'):
    return sorted(rows, key=lambda row: row[key] or '')


def each(w, rows, key='Name', inner='Partitions', code='ErrorCode'):
    """Error by topic, whatever their names are."""
    words = {w.topic: 'own', w.other: 'other', w.missing: 'missing', None: 'null', '': 'empty'}
    return {words[row[key]]: err(row[inner][0][code]) if inner else err(row[code]) for row in rows}


def three(w, **more):
    return [dict(Name=name, **more) for name in (w.topic, w.other, w.missing)]


@asks
def metadata(w):
    got = w.ask('Metadata', 9, Topics=three(w), AllowAutoTopicCreation=False, IncludeTopicAuthorizedOperations=True,
        IncludeClusterAuthorizedOperations=True)
    mine = {w.topic, w.other, w.missing}
    shown = w.ask('Metadata', 12, Topics=None)['Topics']
    by_id = w.ask('Metadata', 12, Topics=[dict(TopicId=w.t.topic_id(name)) for name in (w.topic, w.other)])['Topics']
    return [each(w, got['Topics'], inner=None), [t['TopicAuthorizedOperations'] for t in named(got['Topics'])], got['ClusterAuthorizedOperations'],
        len([t for t in shown if t['Name'] in mine]), sorted([err(t['ErrorCode']), t['Name'] is None] for t in by_id)]


@asks
def auto_create(w):
    return [err(w.ask('Metadata', 12, Topics=[dict(Name=w.t.name('auto'))], AllowAutoTopicCreation=True)['Topics'][0]['ErrorCode'])]


@asks
def describe_topics(w):
    got = w.ask('DescribeTopicPartitions', 0, Topics=three(w))
    mine = {w.topic, w.other, w.missing}
    return [each(w, got['Topics'], inner=None), len([t for t in w.ask('DescribeTopicPartitions', 0, Topics=[])['Topics'] if t['Name'] in mine]),
        [t['TopicAuthorizedOperations'] for t in named(got['Topics'])]]


@asks
def describe_cluster(w):
    got = w.ask('DescribeCluster', 1, IncludeClusterAuthorizedOperations=True)
    return [err(got['ErrorCode']), got['ClusterAuthorizedOperations'], len(got['Brokers'])]


@asks
def produce(w):
    def by(version, **key):
        data = [dict(**one, PartitionData=[dict(Index=0, Records=batch())]) for one in key['topics']]
        return w.ask('Produce', version, Acks=-1, TimeoutMs=5000, TopicData=data)['Responses']
    by_id = by(13, topics=[dict(TopicId=w.t.topic_id(name)) for name in (w.topic, w.other)])
    return [each(w, by(9, topics=three(w)), inner='PartitionResponses'), sorted(err(r['PartitionResponses'][0]['ErrorCode']) for r in by_id)]


@asks
def produce_without_answer(w):
    conn = login(w.t, 'bob')
    conn.send('Produce', 9, dict(Acks=0, TimeoutMs=5000, TopicData=[dict(Name=w.topic, PartitionData=[dict(Index=0, Records=batch())])]))
    return conn.fate(1.0)


@asks
def produce_transactional(w):
    data = [dict(Name=w.topic, PartitionData=[dict(Index=0, Records=batch(txn=True, pid=1, epoch=0, seq=0))])]
    got = w.ask('Produce', 11, TransactionalId=w.txn, Acks=-1, TimeoutMs=5000, TopicData=data)['Responses']
    return err(got[0]['PartitionResponses'][0]['ErrorCode'])


@asks
def fetch(w):
    def by(version, topics):
        topics = [dict(**one, Partitions=[dict(Partition=0, FetchOffset=0, PartitionMaxBytes=1000)]) for one in topics]
        return w.ask('Fetch', version, MaxWaitMs=0, MinBytes=0, SessionEpoch=-1, Topics=topics)['Responses']
    by_id = by(13, [dict(TopicId=w.t.topic_id(name)) for name in (w.topic, w.other)])
    old = by(12, [dict(Topic=one['Name']) for one in three(w)])
    return [each(w, old, 'Topic'), sorted(err(r['Partitions'][0]['ErrorCode']) for r in by_id)]


@asks
def fetch_as_replica(w):
    topics = [dict(Topic=w.topic, Partitions=[dict(Partition=0, FetchOffset=0, PartitionMaxBytes=1000)])]
    got = w.ask('Fetch', 12, ReplicaId=7, MaxWaitMs=0, MinBytes=0, SessionEpoch=-1, Topics=topics)['Responses']
    return each(w, got, 'Topic')


@asks
def list_offsets(w):
    return each(w, w.ask('ListOffsets', 7, ReplicaId=-1, Topics=three(w, Partitions=[dict(PartitionIndex=0, Timestamp=-1)]))['Topics'])


@asks
def offset_for_leader_epoch(w):
    topics = [dict(Topic=one['Name'], Partitions=[dict(Partition=0, LeaderEpoch=0)]) for one in three(w)]
    return each(w, w.ask('OffsetForLeaderEpoch', 4, ReplicaId=-1, Topics=topics)['Topics'], 'Topic')


@asks
def delete_records(w):
    return each(w, w.ask('DeleteRecords', 2, TimeoutMs=3000, Topics=three(w, Partitions=[dict(PartitionIndex=0, Offset=0)]))['Topics'])


@asks
def describe_producers(w):
    return each(w, w.ask('DescribeProducers', 0, Topics=three(w, PartitionIndexes=[0]))['Topics'])


@asks
def find_coordinator(w):
    ask = lambda kind, key: err(w.ask('FindCoordinator', 4, KeyType=kind, CoordinatorKeys=[key])['Coordinators'][0]['ErrorCode'])
    return [ask(0, w.group), ask(1, w.txn), err(w.ask('FindCoordinator', 3, KeyType=0, Key=w.group)['ErrorCode'])]


@asks
def groups(w):
    g = w.group
    described = w.ask('DescribeGroups', 5, Groups=[g], IncludeAuthorizedOperations=True)['Groups'][0]
    newer = w.ask('ConsumerGroupDescribe', 0, GroupIds=[g], IncludeAuthorizedOperations=True)['Groups'][0]
    listed = w.ask('ListGroups', 4)
    return dict(
        join=err(w.ask('JoinGroup', 2, GroupId=w.group + '2', SessionTimeoutMs=6000, RebalanceTimeoutMs=100, MemberId='x', ProtocolType='consumer',
            Protocols=[dict(Name='a', Metadata=b'')])['ErrorCode']),
        sync=err(w.ask('SyncGroup', 3, GroupId=g, GenerationId=1, MemberId='x')['ErrorCode']),
        heartbeat=err(w.ask('Heartbeat', 4, GroupId=g, GenerationId=1, MemberId='x')['ErrorCode']),
        leave=err(w.ask('LeaveGroup', 2, GroupId=g, MemberId='x')['ErrorCode']),
        leave_several=(lambda got: [err(got['ErrorCode']), [err(m['ErrorCode']) for m in got['Members']]])(
            w.ask('LeaveGroup', 4, GroupId=g, Members=[dict(MemberId='x')])),
        describe=[err(described['ErrorCode']), described['GroupState'], described['AuthorizedOperations']],
        describe_newer=[err(newer['ErrorCode']), newer['AuthorizedOperations']],
        listed=[err(listed['ErrorCode']), len([one for one in listed['Groups'] if one['GroupId'] == g])])


@asks
def offset_commit(w):
    by_name = w.ask('OffsetCommit', 9, GroupId=w.group, Topics=three(w, Partitions=[dict(PartitionIndex=0, CommittedOffset=1)]))['Topics']
    ids = [dict(TopicId=w.t.topic_id(name), Partitions=[dict(PartitionIndex=0)]) for name in (w.topic, w.other)]
    by_id = w.ask('OffsetCommit', 10, GroupId=w.group, Topics=ids)['Topics']
    return [each(w, by_name), sorted(err(one['Partitions'][0]['ErrorCode']) for one in by_id)]


@asks
def offset_fetch(w):
    one = w.ask('OffsetFetch', 7, GroupId=w.group, Topics=three(w, PartitionIndexes=[0]))
    every = w.ask('OffsetFetch', 8, Groups=[dict(GroupId=w.group, Topics=None)])['Groups'][0]
    some = w.ask('OffsetFetch', 8, Groups=[dict(GroupId=w.group, Topics=three(w, PartitionIndexes=[0]))])['Groups'][0]
    ids = [dict(TopicId=w.t.topic_id(name), PartitionIndexes=[0]) for name in (w.topic, w.other)]
    by_id = w.ask('OffsetFetch', 10, Groups=[dict(GroupId=w.group, Topics=ids)])['Groups'][0]
    old = w.ask('OffsetFetch', 1, GroupId=w.group, Topics=three(w, PartitionIndexes=[0]))['Topics']
    return [err(one['ErrorCode']), each(w, one['Topics']), err(every['ErrorCode']), each(w, every['Topics']), err(some['ErrorCode']),
        each(w, some['Topics']), err(by_id['ErrorCode']), sorted(err(t['Partitions'][0]['ErrorCode']) for t in by_id['Topics']), each(w, old)]


@asks
def consumer_group_heartbeat(w):
    beat = lambda topics, regex=None: w.ask('ConsumerGroupHeartbeat', 1, GroupId=w.t.group_of_beats, MemberId=w.t.name('m'), MemberEpoch=0,
        RebalanceTimeoutMs=5000, SubscribedTopicNames=topics, SubscribedTopicRegex=regex, TopicPartitions=[])
    w.t.group_of_beats = w.group + '3'
    return [err(beat([w.topic])['ErrorCode']), err(beat([w.topic, w.other])['ErrorCode']), err(beat([w.missing])['ErrorCode'])]


@asks
def transactions(w):
    x, g, pid = w.txn, w.group, dict(ProducerId=1, ProducerEpoch=0)
    add = w.ask('AddPartitionsToTxn', 3, V3AndBelowTransactionalId=x, V3AndBelowProducerId=1, V3AndBelowTopics=three(w, Partitions=[0]))
    several = w.ask('AddPartitionsToTxn', 5, Transactions=[dict(TransactionalId=x, **pid, Topics=[dict(Name=w.topic, Partitions=[0])])])
    commit = w.ask('TxnOffsetCommit', 3, TransactionalId=x, GroupId=g, **pid, Topics=three(w, Partitions=[dict(PartitionIndex=0)]))
    told = w.ask('DescribeTransactions', 0, TransactionalIds=[x])['TransactionStates'][0]
    listed = w.ask('ListTransactions', 0)
    return dict(
        init=err(w.ask('InitProducerId', 4, TransactionalId=w.txn + '2', TransactionTimeoutMs=1000)['ErrorCode']),
        init_idempotent=err(w.ask('InitProducerId', 4, TransactionalId=None)['ErrorCode']),
        add=each(w, add['ResultsByTopicV3AndBelow'], inner='ResultsByPartition', code='PartitionErrorCode'),
        add_several=[err(several['ErrorCode']), len(several['ResultsByTransaction'])],
        add_offsets=err(w.ask('AddOffsetsToTxn', 3, TransactionalId=x, GroupId=g, **pid)['ErrorCode']),
        commit=each(w, commit['Topics']),
        end=err(w.ask('EndTxn', 3, TransactionalId=x, Committed=False, **pid)['ErrorCode']),
        describe=[err(told['ErrorCode']), told['TransactionState']],
        listed=[err(listed['ErrorCode']), len([one for one in listed['TransactionStates'] if one['TransactionalId'] == x])])


@asks
def write_txn_markers(w):
    marker = dict(ProducerId=1, ProducerEpoch=0, TransactionResult=False, Topics=[dict(Name=w.topic, PartitionIndexes=[0])], CoordinatorEpoch=0)
    got = w.ask('WriteTxnMarkers', 1, Markers=[marker])['Markers']
    return [each(w, one['Topics']) for one in got]


@asks
def configs(w):
    kinds = [(2, w.topic), (2, w.other), (2, w.missing), (4, ''), (4, str(w.t.node())), (32, w.group)]
    answered = lambda rows: sorted([r['ResourceType'], {w.topic: 'own', w.other: 'other', w.missing: 'missing', w.group: 'group'}.get(
        r['ResourceName'], r['ResourceName']), err(r['ErrorCode'])] for r in rows)
    resources = [dict(ResourceType=kind, ResourceName=name) for kind, name in kinds]
    changes = [dict(ResourceType=kind, ResourceName=name, Configs=[]) for kind, name in kinds if name]
    listed = w.ask('ListConfigResources', 1, ResourceTypes=[2])
    return dict(
        describe=answered(w.ask('DescribeConfigs', 4, Resources=resources)['Results']),
        alter=answered(w.ask('AlterConfigs', 2, Resources=changes, ValidateOnly=True)['Responses']),
        change=answered(w.ask('IncrementalAlterConfigs', 1, Resources=changes, ValidateOnly=True)['Responses']),
        listed=[err(listed['ErrorCode']), len(listed['ConfigResources']) > 0])


@asks
def cluster(w):
    top = lambda got: err(got['ErrorCode'])
    first = lambda got, rows: [err(one['ErrorCode']) for one in got[rows]]
    node = w.t.node()
    quorum = w.ask('DescribeQuorum', 2, Topics=[dict(TopicName='__cluster_metadata', Partitions=[dict(PartitionIndex=0)])])
    dirs = w.ask('DescribeLogDirs', 4, Topics=None)
    scram = w.ask('AlterUserScramCredentials', 0, Deletions=[dict(Name='nobody-' + w.group, Mechanism=1)])
    entry = dict(Entity=[dict(EntityType='user', EntityName='x')], Ops=[])
    return dict(
        quorum=[top(quorum), len(quorum['Topics'])],
        log_dirs=[top(dirs), len(dirs['Results']) > 0],
        old_log_dirs=[err(one['ErrorCode']) for one in w.ask('DescribeLogDirs', 2, Topics=None)['Results']],
        elect=top(w.ask('ElectLeaders', 2, TopicPartitions=[dict(Topic=w.topic, Partitions=[0])])),
        reassign=top(w.ask('AlterPartitionReassignments', 0, Topics=[dict(Name=w.topic, Partitions=[dict(PartitionIndex=0, Replicas=None)])])),
        reassignments=top(w.ask('ListPartitionReassignments', 0, Topics=None)),
        describe_quotas=top(w.ask('DescribeClientQuotas', 1, Components=[])),
        alter_quotas=first(w.ask('AlterClientQuotas', 1, Entries=[entry], ValidateOnly=True), 'Entries'),
        alter_users=first(scram, 'Results'),
        features=top(w.ask('UpdateFeatures', 1, FeatureUpdates=[], ValidateOnly=True)),
        unregister=top(w.ask('UnregisterBroker', 0, BrokerId=node + 100)),
        describe_acls=top(w.ask('DescribeAcls', 3, **wanted(TOPIC, 'none', LITERAL))),
        create_acls=first(w.ask('CreateAcls', 3, Creations=[entry_of_nobody(w)]), 'Results'),
        delete_acls=first(w.ask('DeleteAcls', 3, Filters=[wanted(TOPIC, w.missing + 'x', LITERAL)]), 'FilterResults'))


def entry_of_nobody(w):
    return entry(TOPIC, w.missing + 'x', READ, principal='User:nobody')


@asks
def create_topics(w):
    spec = dict(NumPartitions=1, ReplicationFactor=1)
    got = w.ask('CreateTopics', 7, Topics=three(w, **spec), timeoutMs=10000, validateOnly=True)['Topics']
    return [each(w, got, inner=None), [[err(t['TopicConfigErrorCode']), t['NumPartitions'], bool(t['Configs'])] for t in named(got)
        if t['Name'] == w.missing]]


@asks
def create_partitions(w):
    return each(w, w.ask('CreatePartitions', 3, Topics=three(w, Count=2), TimeoutMs=5000, ValidateOnly=True)['Results'], inner=None)


@asks
def delete_groups(w):
    offsets = w.ask('OffsetDelete', 0, GroupId=w.group, Topics=three(w, Partitions=[dict(PartitionIndex=0)]))
    return [err(offsets['ErrorCode']), each(w, offsets['Topics']),
        err(w.ask('DeleteGroups', 2, GroupsNames=[w.group])['Results'][0]['ErrorCode'])]


@asks
def delete_topics(w):
    ids = [w.t.topic_id(name) for name in (w.topic, w.other)]
    by_id = w.ask('DeleteTopics', 6, Topics=[dict(Name=None, TopicId=ids[1])], TimeoutMs=5000)['Responses']
    by_name = w.ask('DeleteTopics', 6, Topics=[dict(Name=name) for name in (w.topic, w.missing)], TimeoutMs=5000)['Responses']
    return [[[err(r['ErrorCode']), r['Name'] is None] for r in by_id], each(w, by_name, inner=None)]


NOTHING = {}


def more(now, before):
    """What has changed, by its place."""
    if isinstance(now, dict) and isinstance(before, dict):
        return {key: more(now[key], before.get(key)) for key in now if now[key] != before.get(key)}
    return now


def without_rights(t):
    if not NOTHING:
        NOTHING.update(World(t).survey())
    return NOTHING


def surveyed(name, entries):
    """What bob is answered otherwise than when he has no rights at all."""
    @case(name, deadline=60.0, alone=True)
    def run(t):
        before = without_rights(t)
        w = World(t)
        w.allow(*entries(w))
        return more(w.survey(), before)


@case('survey/nothing', deadline=60.0, alone=True)
def nothing(t):
    return without_rights(t)


surveyed('survey/topic-describe', lambda w: [entry(TOPIC, w.topic, DESCRIBE)])
surveyed('survey/topic-read', lambda w: [entry(TOPIC, w.topic, READ)])
surveyed('survey/topic-write', lambda w: [entry(TOPIC, w.topic, WRITE)])
surveyed('survey/topic-delete', lambda w: [entry(TOPIC, w.topic, DELETE)])
surveyed('survey/topic-create', lambda w: [entry(TOPIC, w.missing, CREATE), entry(TOPIC, w.topic, DESCRIBE_CONFIGS)])
surveyed('survey/topic-all', lambda w: [entry(TOPIC, w.topic, ALL)])
surveyed('survey/topic-and-group', lambda w: [entry(TOPIC, w.topic, READ), entry(GROUP, w.group, READ, pattern=PREFIXED)])
surveyed('survey/group-describe', lambda w: [entry(GROUP, w.group, DESCRIBE)])
surveyed('survey/group-delete', lambda w: [entry(GROUP, w.group, DELETE), entry(TOPIC, w.topic, READ)])
surveyed('survey/transaction', lambda w: [entry(TXN, w.txn, WRITE, pattern=PREFIXED), entry(TOPIC, w.topic, WRITE)])
surveyed('survey/transaction-and-group', lambda w: [entry(TXN, w.txn, WRITE, pattern=PREFIXED), entry(TOPIC, w.topic, READ), entry(GROUP, w.group,
    READ)])
surveyed('survey/cluster-describe', lambda w: [entry(*THE_CLUSTER, DESCRIBE)])
surveyed('survey/cluster-alter', lambda w: [entry(*THE_CLUSTER, ALTER)])
surveyed('survey/cluster-create', lambda w: [entry(*THE_CLUSTER, CREATE)])
surveyed('survey/cluster-action', lambda w: [entry(*THE_CLUSTER, ACTION)])
surveyed('survey/cluster-configs', lambda w: [entry(*THE_CLUSTER, ALTER_CONFIGS), entry(TOPIC, w.topic, ALTER_CONFIGS)])
surveyed('survey/cluster-idempotent', lambda w: [entry(*THE_CLUSTER, IDEMPOTENT)])
surveyed('survey/everything', lambda w: [entry(kind, name, ALL) for kind, name in ((TOPIC, '*'), (GROUP, '*'), (TXN, '*'), THE_CLUSTER)])


@case('streams/rights-of-an-application', deadline=60.0, alone=True)
def streams(t):
    w = World(t)
    app = t.name('app')
    changelogs = [f'{app}-a-changelog', f'{app}-b-changelog']
    part = dict(SubtopologyId='0', SourceTopics=[w.topic], StateChangelogTopics=[dict(Name=name) for name in changelogs])
    join = dict(GroupId=app, MemberId='m', RebalanceTimeoutMs=60000, ProcessId='p', Topology=dict(Subtopologies=[part]),
                ActiveTasks=[], StandbyTasks=[], WarmupTasks=[])

    def ask(*entries, creates=False):
        w.clear()
        if entries:
            w.allow(*entries)
        got = t.patiently(lambda: w.ask('StreamsGroupHeartbeat', 1, **join))
        if creates:
            t.until(lambda: all(map(t.exists, changelogs)))
        described = w.ask('StreamsGroupDescribe', 1, GroupIds=[app], IncludeAuthorizedOperations=True)['Groups'][0]
        return dict(heartbeat=err(got['ErrorCode']), denied=any('Unauthorized to CREATE' in s['StatusDetail'] for s in got['Status']),
                    created=[t.exists(name) for name in changelogs], describe=[err(described['ErrorCode']), described['AuthorizedOperations']])
    group = entry(GROUP, app, READ)
    source = entry(TOPIC, w.topic, DESCRIBE)
    own = entry(TOPIC, app, DESCRIBE, pattern=PREFIXED)
    return dict(nothing=ask(), group=ask(group), source=ask(group, source), all_topics=ask(group, source, own),
                create_one=ask(group, source, own, entry(TOPIC, changelogs[0], CREATE)),
                create_all=ask(group, source, own, entry(TOPIC, app, CREATE, pattern=PREFIXED), creates=True), revoked=ask(group, source))


@case('acls/which-can-be-made', alone=True)
def made(t):
    w = World(t)
    tries = [entry(TOPIC, 'a', READ), entry(TOPIC, '*', READ), entry(TOPIC, '*', READ, pattern=PREFIXED), entry(TOPIC, '', READ),
        entry(ANY, 'a', READ), entry(9, 'a', READ), entry(6, 'a', DESCRIBE), entry(7, 'User:a', CREATE),
        entry(CLUSTER, 'a', READ), entry(*THE_CLUSTER, READ), entry(*THE_CLUSTER, ALTER, pattern=PREFIXED), entry(TOPIC, 'a', ANY),
        entry(TOPIC, 'a', 99), entry(TOPIC, 'a', ACTION), entry(TOPIC, 'a', READ, permission=ANY),
        entry(TOPIC, 'a', READ, pattern=ANY), entry(TOPIC, 'a', READ, pattern=MATCH), entry(TOPIC, 'a', READ, principal='bob'),
        entry(TOPIC, 'a', READ, principal=''), entry(TOPIC, 'a', READ, principal='Group:x'), entry(TOPIC, 'a', READ, principal='User:'),
        entry(TOPIC, 'a', READ, host=''), entry(TOPIC, 'a', READ, host='nowhere'), entry(TOPIC, 'a b/c', READ), entry(GROUP, 'a', WRITE),
        entry(TOPIC, 'a', READ)]
    # Each by itself: where Kafka stumbles over one, it makes none of the request.
    results = [w.t.call('CreateAcls', 3, Creations=[one])['Results'][0] for one in tries]
    kept = sorted([r['ResourceType'], r['ResourceName'], r['PatternType'], sorted([a['Principal'], a['Host'], a['Operation'], a['PermissionType']]
        for a in r['Acls'])] for r in w.t.call('DescribeAcls', 3, **wanted())['Resources'])
    return [[err(one['ErrorCode']) for one in results], kept]


def names(got):
    return [err(got['ErrorCode']), sorted([r['ResourceType'], r['ResourceName'], r['PatternType'], len(r['Acls'])] for r in got['Resources'])]


@case('acls/filters', alone=True)
def filters(t):
    w = World(t)
    w.allow(entry(TOPIC, 'abc', READ), entry(TOPIC, 'abc', WRITE, host='10.0.0.1'), entry(TOPIC, 'ab', READ, pattern=PREFIXED),
    entry(TOPIC, '*', READ),
        entry(TOPIC, 'x', READ, DENY, principal='User:*'), entry(GROUP, 'abc', READ), entry(TOPIC, 'abcd', ALL))
    asked = [wanted(), wanted(TOPIC), wanted(name='abc'), wanted(name='abc', pattern=MATCH), wanted(TOPIC, 'abc', LITERAL),
    wanted(TOPIC, 'ab', PREFIXED),
        wanted(TOPIC, pattern=PREFIXED), wanted(TOPIC, pattern=MATCH), wanted(TOPIC, '*', LITERAL), wanted(TOPIC, '*', MATCH),
        wanted(host='10.0.0.1'),
        wanted(principal='User:*'), wanted(principal='User:bob', operation=READ), wanted(operation=ALL), wanted(permission=DENY), wanted(host='*'),
        wanted(principal='bob'), wanted(name='')]
    shown = [names(w.t.call('DescribeAcls', 3, **one)) for one in asked]
    old = names(w.t.call('DescribeAcls', 1, **wanted(pattern=LITERAL)))
    gone = []
    for some in ([wanted(TOPIC, 'abc', LITERAL, operation=READ), wanted(TOPIC, 'abc')], [wanted(TOPIC, 'none')], [wanted(name='abc', pattern=MATCH)]):
        got = w.t.call('DeleteAcls', 3, Filters=some)['FilterResults']
        gone.append([[err(r['ErrorCode']),
        sorted([m['ResourceType'], m['ResourceName'], m['PatternType'], m['Operation']] for m in r['MatchingAcls'])]
            for r in got])
    return [shown, old, gone, names(w.t.call('DescribeAcls', 3, **wanted()))]


@case('acls/who-wins', alone=True)
def who_wins(t):
    """Whether bob may write to one topic, under some rules each."""
    w = World(t)
    own, prefix = w.topic, w.topic[:-1]
    rules = dict(
        literal=[entry(TOPIC, own, WRITE)], prefix=[entry(TOPIC, prefix, WRITE, pattern=PREFIXED)], whole_as_prefix=[entry(TOPIC, own, WRITE,
            pattern=PREFIXED)],
        any_topic=[entry(TOPIC, '*', WRITE)], star_as_prefix=[entry(TOPIC, '*', WRITE, pattern=PREFIXED)], part_as_literal=[entry(TOPIC, prefix,
        WRITE)],
        anybody=[entry(TOPIC, own, WRITE, principal='User:*')], somebody_else=[entry(TOPIC, own, WRITE, principal='User:Bob')],
        any_kind=[entry(TOPIC, own, WRITE, principal='Group:bob')], here=[entry(TOPIC, own, WRITE, host='127.0.0.1')],
        elsewhere=[entry(TOPIC, own, WRITE, host='127.0.0.2')],
        denied=[entry(TOPIC, own, ALL), entry(TOPIC, prefix, WRITE, DENY, PREFIXED)],
        denied_everywhere=[entry(TOPIC, own, WRITE), entry(TOPIC, '*', ALL, DENY)],
        denied_describe=[entry(TOPIC, own, WRITE), entry(TOPIC, own, DESCRIBE, DENY)], denied_read=[entry(TOPIC, own, WRITE),
        entry(TOPIC, own, READ, DENY)],
        denied_to_another=[entry(TOPIC, own, WRITE), entry(TOPIC, own, WRITE, DENY, principal='User:carol')],
        denied_from_elsewhere=[entry(TOPIC, own, WRITE), entry(TOPIC, own, WRITE, DENY, host='127.0.0.2')])
    out = {}
    for name, entries in rules.items():
        w.clear()
        w.allow(*entries)
        writes = produce(w)[0]['own']
        seen = w.ask('Metadata', 9, Topics=[dict(Name=own)], IncludeTopicAuthorizedOperations=True)['Topics'][0]
        out[name] = [writes, err(seen['ErrorCode']), seen['TopicAuthorizedOperations'],
            err(w.ask('InitProducerId', 4, TransactionalId=None)['ErrorCode'])]
    return out


@case('acls/a-producer-id-for-who-may-write-somewhere', alone=True)
def somewhere(t):
    w = World(t)
    rules = dict(
        literal_denied=[entry(TOPIC, 'a', WRITE), entry(TOPIC, 'a', WRITE, DENY)], prefix_denied=[entry(TOPIC, 'ab', WRITE),
        entry(TOPIC, 'a', WRITE, DENY, PREFIXED)],
        literal_under_prefix=[entry(TOPIC, 'ab', WRITE, pattern=PREFIXED), entry(TOPIC, 'ab', WRITE, DENY)],
        all_denied=[entry(TOPIC, 'ab', WRITE), entry(TOPIC, '*', WRITE, DENY)], any_with_one_denied=[entry(TOPIC, '*', WRITE),
        entry(TOPIC, 'a', WRITE, DENY, PREFIXED)],
        by_all=[entry(TOPIC, 'a', ALL)], by_read=[entry(TOPIC, 'a', READ)], same_prefix_denied=[entry(TOPIC, 'ab', WRITE, pattern=PREFIXED),
        entry(TOPIC, 'ab', WRITE, DENY, PREFIXED)],
        idempotent_denied=[entry(TOPIC, 'ab', WRITE), entry(*THE_CLUSTER, IDEMPOTENT, DENY)])
    out = {}
    for name, entries in rules.items():
        w.clear()
        w.allow(*entries)
        out[name] = err(w.ask('InitProducerId', 4, TransactionalId=None)['ErrorCode'])
    return out
