# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_klog_global_optspecs
    string join \n help-json b/brokers= X/property= F/properties= profile= proxy= address-map= password-command= json no-headers q/quiet v/verbose h/help V/version
end

function __fish_klog_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_klog_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_klog_using_subcommand
    set -l cmd (__fish_klog_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c klog -n "__fish_klog_needs_command" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_needs_command" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_needs_command" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_needs_command" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_needs_command" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_needs_command" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_needs_command" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_needs_command" -l help-json -d 'Print the flags of one command, or of all, as JSON'
complete -c klog -n "__fish_klog_needs_command" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_needs_command" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_needs_command" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_needs_command" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_needs_command" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_needs_command" -s V -l version -d 'Print version'
complete -c klog -n "__fish_klog_needs_command" -f -a "produce" -d 'Produce records from stdin or files'
complete -c klog -n "__fish_klog_needs_command" -f -a "consume" -d 'Consume records and print them to stdout'
complete -c klog -n "__fish_klog_needs_command" -f -a "cluster" -d 'Run local clusters, inject faults, and inspect any cluster'
complete -c klog -n "__fish_klog_needs_command" -f -a "browse" -d 'Look at, search and follow records in the terminal'
complete -c klog -n "__fish_klog_needs_command" -f -a "top" -d 'Monitor throughput, consumer lag, leaders and node status'
complete -c klog -n "__fish_klog_needs_command" -f -a "console" -d 'Run a web console for topics, records, groups and schemas'
complete -c klog -n "__fish_klog_needs_command" -f -a "bench" -d 'Benchmark throughput, latency and failover'
complete -c klog -n "__fish_klog_needs_command" -f -a "topic" -d 'Create, inspect, alter and delete topics'
complete -c klog -n "__fish_klog_needs_command" -f -a "group" -d 'Inspect consumer and share groups and manage their offsets'
complete -c klog -n "__fish_klog_needs_command" -f -a "txn" -d 'Inspect and abort transactions'
complete -c klog -n "__fish_klog_needs_command" -f -a "schema" -d 'Manage schemas, or run a schema registry'
complete -c klog -n "__fish_klog_needs_command" -f -a "config" -d 'Show and change broker configs'
complete -c klog -n "__fish_klog_needs_command" -f -a "user" -d 'Manage SCRAM users'
complete -c klog -n "__fish_klog_needs_command" -f -a "quota" -d 'Manage client quotas'
complete -c klog -n "__fish_klog_needs_command" -f -a "acl" -d 'Manage access control lists (ACLs)'
complete -c klog -n "__fish_klog_needs_command" -f -a "export" -d 'Print topics, users, ACLs, quotas and schemas as YAML'
complete -c klog -n "__fish_klog_needs_command" -f -a "apply" -d 'Make a cluster match YAML files'
complete -c klog -n "__fish_klog_needs_command" -f -a "serve" -d 'Run a broker'
complete -c klog -n "__fish_klog_needs_command" -f -a "rest" -d 'Produce and consume over HTTP'
complete -c klog -n "__fish_klog_needs_command" -f -a "mirror" -d 'Copy topics, configs and group offsets to another cluster'
complete -c klog -n "__fish_klog_needs_command" -f -a "backup" -d 'Save records, groups, schemas and ACLs to a directory'
complete -c klog -n "__fish_klog_needs_command" -f -a "restore" -d 'Write a backup to a cluster, as of any moment'
complete -c klog -n "__fish_klog_needs_command" -f -a "log" -d 'Dump, verify and repair log segments offline'
complete -c klog -n "__fish_klog_needs_command" -f -a "profile" -d 'Manage connection profiles (brokers and client properties)'
complete -c klog -n "__fish_klog_needs_command" -f -a "completions" -d 'Print a shell completion script'
complete -c klog -n "__fish_klog_needs_command" -f -a "links" -d 'Create a klog-SUBCOMMAND symlink for each subcommand'
complete -c klog -n "__fish_klog_needs_command" -f -a "man" -d 'Write the man pages to a directory'
complete -c klog -n "__fish_klog_using_subcommand produce" -s t -l topic -d 'Same as the TOPIC argument' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s D -l delimiter -d 'Record delimiter [default: \\n]' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s l -l lines -d 'Read from these files (- for stdin)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l follow -d 'Ship the lines of growing files exactly once' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l whole -d 'Send each file as one record' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l input -d 'Read values from json, csv, tsv, cri or docker' -r -f -a "json\t''
csv\t''
tsv\t''
cri\t''
docker\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l encoding -d 'Encoding of the input [default: utf-8]' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s f -l format -d 'Parse the input with a format string' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s k -l key -d 'Key for records that have none in the input' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s K -l key-delimiter -d 'Split each line into key and value at DELIM' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s H -l header -d 'Add a header to every record (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s p -l partition -d 'Send every record to this partition' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l partitioner -d 'Partitioner [default: murmur2]' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''
round-robin\t''
random\t''
sticky\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l map -d 'Edit each record with a jq expression' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l key-field -d 'With --input, take the key from this field' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l timestamp-field -d 'With --input, take the timestamp from this field' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l header-field -d 'With --input, copy this field to a header (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l value-schema -d 'Encode values: FILE, SUBJECT[:VERSION] or id:N' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l key-schema -d 'Encode keys, like --value-schema' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l timestamp -d 'Timestamp for every record' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l columns -d 'Column names of CSV or TSV without a header' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l skip-lines -d 'Skip N lines at the start of CSV or TSV' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l decimal-mark -d 'Decimal mark of CSV numbers: point or comma' -r -f -a "point\t''
comma\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l date-order -d 'Order of dates such as 2/3/2026: dmy or mdy' -r -f -a "dmy\t''
mdy\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l time-zone -d 'Zone of timestamps without a UTC offset' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l exclude -d 'With --follow, leave out these files (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l offset -d 'With --follow, begin at the files\' start or end' -r -f -a "start\t''
beginning\t''
end\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l progress-topic -d 'With --follow, store the positions in TOPIC' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l multiline -d 'Start a record only at a line that matches REGEX' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l count -d 'Stop after N records' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l seed -d 'With --generate, make the same records each time' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l keys -d 'With --generate, use N different keys' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l speed -d 'Replay with the gaps between the timestamps' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s z -l compression -d 'Compression: none, gzip, snappy, lz4 or zstd' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l acks -d 'Required acks: 0, 1 or all [default: all]' -r -f -a "0\t''
1\t''
all\t''"
complete -c klog -n "__fish_klog_using_subcommand produce" -l rate -d 'Send at most N records per second' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l txn -d 'Send all input in one transaction' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l txn-every -d 'With --txn, commit after every N records' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l create -d 'Create missing topics' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l failed -d 'Save failed records to FILE as JSON lines' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l report -d 'Print a delivery report for each record' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l http -d 'Serve /metrics and /health while running' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand produce" -s J -l json-lines -d 'Read records as printed by \'klog consume -J\''
complete -c klog -n "__fish_klog_using_subcommand produce" -l generate -d 'Generate records from a schema or an example'
complete -c klog -n "__fish_klog_using_subcommand produce" -s Z -l null -d 'Send empty values as null (tombstones)'
complete -c klog -n "__fish_klog_using_subcommand produce" -s e -l exit -d 'With --follow, ship the lines that exist and exit'
complete -c klog -n "__fish_klog_using_subcommand produce" -l retime -d 'Give each record the time at which it is sent'
complete -c klog -n "__fish_klog_using_subcommand produce" -l loop -d 'Repeat the files until interrupted'
complete -c klog -n "__fish_klog_using_subcommand produce" -l grow-if-empty -d 'Add the input\'s partitions to an unused topic'
complete -c klog -n "__fish_klog_using_subcommand produce" -s T -l tee -d 'Also copy the values to stdout'
complete -c klog -n "__fish_klog_using_subcommand produce" -l allow-expired -d 'Write records that are past the retention'
complete -c klog -n "__fish_klog_using_subcommand produce" -l keep-expired -d 'Set retention.ms=-1 if a record is past it'
complete -c klog -n "__fish_klog_using_subcommand produce" -l keep-partitions -d 'Keep the input\'s partitions in a compacted topic'
complete -c klog -n "__fish_klog_using_subcommand produce" -l allow-loss -d 'Write even if records would be lost or misread'
complete -c klog -n "__fish_klog_using_subcommand produce" -l allow-ambiguous -d 'Accept CSV or TSV that may be misread'
complete -c klog -n "__fish_klog_using_subcommand produce" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand produce" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand produce" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand produce" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand produce" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand consume" -s t -l topic -d 'Same as the TOPIC argument (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s g -l group -d 'Join this consumer group and commit offsets' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l protocol -d 'Group protocol [default: classic]' -r -f -a "classic\t''
consumer\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -l instance-id -d 'Join as a static member (group.instance.id)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l share -d 'Join this share group and acknowledge records' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l exec -d 'With -g or --share, run COMMAND for each record' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s j -l jobs -d 'Run up to N commands at a time [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l exec-timeout -d 'Kill a command after this time [default: no limit]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l retry-delay -d 'Wait after a failed command [default: 200ms]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l retries -d 'With -g, retry a command N times [default: 3]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l dead-letter -d 'With -g, move records that keep failing to TOPIC' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l max-dead-letters -d 'Exit after N dead letters in a row [default: 10]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l batch -d 'With -g, give each command up to N records' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l batch-wait -d 'Wait for a batch to fill [default: 200ms]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s o -l offset -d 'Start offset, @TIME or range [default: start]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s c -l count -d 'Exit after N records' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l tail -d 'Start with the last N records across partitions' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l backlog -d 'Print what GROUP has not read yet, then exit' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l order -d '\'time\' merges partitions by timestamp' -r -f -a "time\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l key -d 'Only records with exactly this key' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l partitioner -d 'With --key, read only that key\'s partition' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -l grep -d 'Search the value, key (k:) or a header (h:NAME:)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l sample -d 'Only this share of the keys, e.g. 1%' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s s -l deserializer -d 'Decode records: auto, avro, int64, FILE, …' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l on-error -d 'On a bad record: fail (default), skip or raw' -r -f -a "fail\t''
skip\t''
raw\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s f -l format -d 'Print records with a format string' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l output -d 'Print text (default), json (same as -J) or csv' -r -f -a "text\t''
json\t''
csv\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -l jq -d 'Filter and project records with a jq expression' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l map -d 'Edit each record with a jq expression' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l value -d 'With -J, print values as text (default) or json' -r -f -a "text\t''
json\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -s K -l key-delimiter -d 'Print the key and DELIM before each value' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s D -l delimiter -d 'Record delimiter [default: \\n]' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l isolation -d 'Isolation level [default: committed]' -r -f -a "committed\t''
uncommitted\t''"
complete -c klog -n "__fish_klog_using_subcommand consume" -l timeout -d 'Exit after this idle time, e.g. 10s' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l http -d 'Serve /metrics and /health while running' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand consume" -s r -l regex -d 'Treat topic names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand consume" -l discard-failed -d 'With --share, drop records that keep failing'
complete -c klog -n "__fish_klog_using_subcommand consume" -l keep-group-configs -d 'With --share, do not set a new group\'s configs'
complete -c klog -n "__fish_klog_using_subcommand consume" -l last-per-key -d 'Print the current value of each key, then exit'
complete -c klog -n "__fish_klog_using_subcommand consume" -s e -l exit -d 'Exit at the current end of the partitions'
complete -c klog -n "__fish_klog_using_subcommand consume" -s J -l json-lines -d 'Print each record as a line of JSON'
complete -c klog -n "__fish_klog_using_subcommand consume" -l exact-cells -d 'With --output csv, write cells unchanged'
complete -c klog -n "__fish_klog_using_subcommand consume" -s Z -l null -d 'Print null keys and values (tombstones) as NULL'
complete -c klog -n "__fish_klog_using_subcommand consume" -l control -d 'Also print transaction markers (control records)'
complete -c klog -n "__fish_klog_using_subcommand consume" -l raw -d 'Do not decode internal topics and markers'
complete -c klog -n "__fish_klog_using_subcommand consume" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand consume" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand consume" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand consume" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand consume" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "up" -d 'Start a local cluster, or restart its stopped nodes'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "run" -d 'Run a command against a temporary cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "status" -d 'Show the state of each node in a local cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "list" -d 'List local clusters'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "logs" -d 'Print the log output of nodes'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "trace" -d 'Stream the client requests to a local cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "issuer" -d 'Serve OAuth tokens for a local cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "down" -d 'Stop a local cluster and keep its data'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "rm" -d 'Delete a local cluster and all its data'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "stop" -d 'Stop nodes gracefully, transferring leadership first'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "start" -d 'Start stopped nodes on their previous ports'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "restart" -d 'Restart nodes gracefully'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "add" -d 'Add a node to a running cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "decommission" -d 'Reassign a node\'s partitions, then remove it permanently'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "snapshot" -d 'Save and restore the data of a local cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "reset" -d 'Empty a local cluster and load its cluster file again'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "kill" -d 'Kill nodes to simulate a crash (SIGKILL)'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "pause" -d 'Pause nodes to simulate a hang (SIGSTOP)'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "resume" -d 'Resume paused nodes'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "isolate" -d 'Isolate nodes from the rest of the cluster'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "partition" -d 'Create a network partition between two sets of nodes'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "delay" -d 'Delay the messages that a node sends to other nodes'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "corrupt" -d 'Corrupt a record batch on one node\'s disk'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "fault" -d 'Inject errors, delays and disconnects into client requests'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "heal" -d 'Remove network faults and request faults'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "health" -d 'Check any cluster for missing brokers and replicas'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "info" -d 'Show any cluster\'s brokers, controller, features and APIs'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "balance" -d 'Even out replicas, leaders and bytes, or drain brokers'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "elect" -d 'Run a preferred or unclean leader election'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "quorum" -d 'Show any cluster\'s controller quorum, or change its voters'
complete -c klog -n "__fish_klog_using_subcommand cluster; and not __fish_seen_subcommand_from up run status list ls logs trace issuer down rm stop start restart add decommission snapshot reset kill pause resume isolate partition delay corrupt fault heal health info balance elect quorum unregister" -f -a "unregister" -d 'Remove a retired broker from any cluster\'s metadata'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s n -l nodes -d 'Number of nodes [default: 3 for a new cluster]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l name -d 'Same as the NAME argument' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l data -d 'Parent of the nodes\' data directories' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l port -d 'Port of the first node [default: 9092]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s f -l file -d 'Read a cluster.yaml or a Docker Compose file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l sasl -d 'Require SASL, with a generated user' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l expose -d 'Add a listener that containers reach at HOST' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l with -d 'Also run services: registry, console, rest' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l without -d 'Turn off saved options or services' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l set -d 'Set a broker config on every node (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l unset -d 'Remove a saved broker config (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s d -l detach -d 'Run the cluster in the background'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l tls -d 'Require TLS, with a generated CA and certificate'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l registry-authorize -d 'Run a schema registry that applies the ACLs'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s y -l yes -d 'Do not ask if the configs may shorten retention'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l dry-run -d 'Only show what a Compose file would start'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from up" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s n -l nodes -d 'Number of nodes [default: 3, or 1 with --hold]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l port -d 'Port of the first node [default: auto]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l first-node-id -d 'ID of the first node [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s f -l file -d 'Read a cluster.yaml or a Docker Compose file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l sasl -d 'Require SASL, with a generated user' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l expose -d 'Add a listener that containers reach at HOST' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l with -d 'Also run services: registry, console, rest' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l without -d 'Turn off saved options or services' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l set -d 'Set a broker config on every node (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l topic -d 'Create a topic (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l tls -d 'Require TLS, with a generated CA and certificate'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l registry-authorize -d 'Run a schema registry that applies the ACLs'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l hold -d 'Run no command: print JSON and wait for stdin to end'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from run" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s f -l file -d 'Select the cluster of a cluster.yaml or Compose file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l watch -d 'Refresh every second'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from status" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l tail -d 'Print only the last LINES lines of each node' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s f -l follow -d 'Keep printing new lines'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from logs" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l api -d 'Match this API, e.g. Produce' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s t -l topic -d 'Match this topic' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s p -l partition -d 'Match this partition' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s g -l group -d 'Match this group' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l txn-id -d 'Match this transactional id' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l client-id -d 'Match this client.id' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l node -d 'Match requests to this node' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s a -l all -d 'Also show heartbeats and empty fetches'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from trace" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l listen -d 'Address to listen on [default: 127.0.0.1:0]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l tls-cert -d 'Serve HTTPS with this PEM certificate and key' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from issuer" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s f -l file -d 'Select the cluster of a cluster.yaml or Compose file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from down" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l dry-run -d 'Show what would be deleted'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from rm" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from stop" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from start" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l rolling -d 'Restart one node at a time'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from restart" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l port -d 'Port of the new node [default: auto]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from add" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l dry-run -d 'Show the reassignments without making them'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from decommission" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -f -a "save" -d 'Save records, offsets, schemas, users and configs'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -f -a "restore" -d 'Replace all data with a snapshot'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -f -a "list" -d 'List the snapshots'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from snapshot" -f -a "delete" -d 'Delete a snapshot'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l timeout -d 'How long to wait for consumers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l keep-topics -d 'Only delete records, so that clients can stay open'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from reset" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from kill" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l hang -d 'Leave client connections open'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from pause" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from resume" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l clients -d 'Also block client traffic'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from isolate" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from partition" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from delay" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s p -l partition -d 'Partition to corrupt' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s o -l offset -d 'Corrupt the batch at this offset' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s y -l yes -d 'Do not ask before corrupting the only replica'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from corrupt" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -f -a "add" -d 'Inject a fault into matching client requests'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -f -a "list" -d 'List the request faults and their hit counts'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -f -a "remove" -d 'Remove request faults'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from fault" -f -a "clear" -d 'Remove all request faults'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l name -d 'Local cluster name' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from heal" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l allow-unknown -d 'Exit with 0 if nothing is known to be unhealthy'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from health" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l apis -d 'Also list the API versions that each broker supports'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from info" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l drain -d 'Cordon and empty these brokers, e.g. 3 or 3,4' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l throttle -d 'Copy at most this per second and broker, e.g. 50MB' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l concurrency -d 'Copy this many partitions at a time [default: 10]' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from balance" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l unclean -d 'Allow a leader from outside the ISR (can lose data)'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l dry-run -d 'Show the candidates without electing them'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from elect" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -f -a "add" -d 'Promote a node of a klog cluster to a voter'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from quorum" -f -a "remove" -d 'Make a voter of a klog cluster an observer'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand cluster; and __fish_seen_subcommand_from unregister" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand browse" -s p -l partition -d 'Only this partition' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l key -d 'Only records with exactly this key' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l partitioner -d 'With --key, read only that key\'s partition' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''"
complete -c klog -n "__fish_klog_using_subcommand browse" -l grep -d 'Search the value, key (k:) or a header (h:NAME:)' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l sample -d 'Only this share of the keys, e.g. 1%' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -s s -l deserializer -d 'Decode records: auto, avro, int64, FILE, …' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l on-error -d 'On a bad record: fail (default), skip or raw' -r -f -a "fail\t''
skip\t''
raw\t''"
complete -c klog -n "__fish_klog_using_subcommand browse" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l isolation -d 'Isolation level [default: committed]' -r -f -a "committed\t''
uncommitted\t''"
complete -c klog -n "__fish_klog_using_subcommand browse" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand browse" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand browse" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand browse" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand browse" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand browse" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand top" -s t -l topic -d 'Show only this topic (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand top" -l interval -d 'Sampling and refresh interval [default: 1s]' -r
complete -c klog -n "__fish_klog_using_subcommand top" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand top" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand top" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand top" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand top" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand top" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand top" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand top" -s r -l regex -d 'Treat topic names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand top" -s i -l internal -d 'Include internal topics'
complete -c klog -n "__fish_klog_using_subcommand top" -l once -d 'Print one snapshot and exit, even on a terminal'
complete -c klog -n "__fish_klog_using_subcommand top" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand top" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand top" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand top" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand top" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand console" -l listen -d 'Listen address [default: 127.0.0.1:8080]' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l session-timeout -d 'Sign users out after this time [default: 8h]' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l public-url -d 'URL at which a proxy serves the console' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l tls-cert -d 'Serve HTTPS with this certificate' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l tls-key -d 'PEM private key, if not in the --tls-cert file' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand console" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand console" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand console" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand console" -l read-only -d 'Reject all changes'
complete -c klog -n "__fish_klog_using_subcommand console" -l login -d 'Let each person sign in as their Kafka user'
complete -c klog -n "__fish_klog_using_subcommand console" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand console" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand console" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand console" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand console" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -f -a "produce" -d 'Measure producer throughput and acknowledgement latency'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -f -a "consume" -d 'Measure consumer throughput'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -f -a "latency" -d 'Measure end-to-end latency from producer to consumer'
complete -c klog -n "__fish_klog_using_subcommand bench; and not __fish_seen_subcommand_from produce consume latency failover" -f -a "failover" -d 'Measure how long writes stall when a partition leader is killed'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s t -l topic -d 'Topic to use and keep [default: a temporary topic]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s p -l partitions -d 'Number of partitions of a new topic [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s r -l replicas -d 'Replication factor of a new topic' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s c -l count -d 'Number of records [default: 1000000]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l size -d 'Value size in bytes [default: 100]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l acks -d 'Required acks: 0, 1 or all [default: all]' -r -f -a "0\t''
1\t''
all\t''"
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s z -l compression -d 'none, gzip, snappy, lz4 or zstd [default: none]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l rate -d 'Records per second [default: unlimited]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from produce" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s t -l topic -d 'Topic to use and keep [default: a temporary topic]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s p -l partitions -d 'Number of partitions of a new topic [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s r -l replicas -d 'Replication factor of a new topic' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s c -l count -d 'Number of records [default: 1000000]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l size -d 'Value size in bytes [default: 100]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s z -l compression -d 'none, gzip, snappy, lz4 or zstd [default: none]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from consume" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s t -l topic -d 'Topic to use and keep [default: a temporary topic]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s p -l partitions -d 'Number of partitions of a new topic [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s r -l replicas -d 'Replication factor of a new topic' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l size -d 'Value size in bytes [default: 100]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l acks -d 'Required acks: 0, 1 or all [default: all]' -r -f -a "0\t''
1\t''
all\t''"
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s c -l count -d 'Number of records [default: 10000]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l rate -d 'Records per second [default: 1000]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from latency" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l rounds -d 'Number of leaders to kill [default: 5]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l rate -d 'Records per second [default: 500]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l size -d 'Value size in bytes [default: 100]' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l name -d 'Local cluster whose nodes are killed' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand bench; and __fish_seen_subcommand_from failover" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "create" -d 'Create topics'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "list" -d 'List topics with record counts and sizes'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "describe" -d 'Show partitions, leaders, replicas, ISR, offsets and configs'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "delete" -d 'Delete topics and all their records'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "config" -d 'Show and change topic configs'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "grow" -d 'Add partitions to a topic'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "replicas" -d 'Change the replication factor or reassign partitions'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "trim" -d 'Delete the records before an offset or time'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "offsets" -d 'Show start and end offsets, or look up offsets by time'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "apply" -d 'Create or update topics to match a YAML file'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "count" -d 'Count records exactly, by field or over time'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "copy" -d 'Copy or transform a topic, also to another cluster'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "diff" -d 'Compare the records of two topics'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "redrive" -d 'Send dead letters back to their original topics'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "wait" -d 'Wait until a topic has a number of records'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "compact" -d 'Compact a topic now, on a local cluster'
complete -c klog -n "__fish_klog_using_subcommand topic; and not __fish_seen_subcommand_from create list ls describe delete config grow replicas trim offsets apply count copy diff redrive wait compact expire" -f -a "expire" -d 'Apply retention now, on a local cluster'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s p -l partitions -d 'Number of partitions' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s r -l replicas -d 'Replication factor' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s c -l config -d 'Set a topic config (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l assign -d 'Manual replica assignment, e.g. 1:2,2:3' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l if-not-exists -d 'Succeed if the topic already exists'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l sort -d 'Sort by a column, the largest or newest first' -r -f -a "name\t''
partitions\t''
records\t''
size\t''
last-write\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l idle -d 'Only topics that were not written or read for this long' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s i -l internal -d 'Include internal topics'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l names -d 'Print only the names (faster)'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l health -d 'Show only unhealthy partitions, e.g. under-replicated' -r -f -a "under-replicated\t''
offline\t''
under-min-isr\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l groups -d 'Also list the groups that read each topic, and their lag'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l replicas -d 'Show each replica\'s log end, and the high watermark'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l if-exists -d 'Succeed if the topic does not exist'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -f -a "get" -d 'Show config values and their sources'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -f -a "set" -d 'Set topic configs'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -f -a "unset" -d 'Reset topic configs to their defaults'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -f -a "append" -d 'Add values to list configs'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from config" -f -a "subtract" -d 'Remove values from list configs'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l assign -d 'Manual replica assignment, e.g. 1:2,2:3' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from grow" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s r -l replicas -d 'New replication factor' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l on -d 'Spread the replicas over these brokers, e.g. 1,2,3' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l assign -d 'Manual replica assignment, e.g. 1:2,2:3' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l timeout -d 'Maximum time to wait [default: 5m]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l cancel -d 'Cancel reassignments in progress'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l no-wait -d 'Do not wait for the reassignments to finish'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from replicas" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s o -l offset -d 'First offset to keep: N, +N, -N, end or @TIME' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from trim" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s o -l offset -d 'Also look up N, +N, -N, start, end or @TIME' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l epoch -d 'Also show the end offset of this leader epoch' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l isolation -d 'Isolation level [default: uncommitted]' -r -f -a "committed\t''
uncommitted\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from offsets" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s f -l file -d 'YAML file (- for stdin)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l prune -d 'Delete topics and configs that are not in the file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l check -d 'Only show the differences; exit with 1 if any exist'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from apply" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l by -d 'Group by a jq expression (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l every -d 'Group by time, e.g. 15m, 1h, 1d, 1w or 1mo' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l sum -d 'Add up a number exactly (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l min -d 'Show the smallest number' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l max -d 'Show the largest number' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l avg -d 'Show the mean of a number' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l top -d 'Show only the N largest groups' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l sort -d 'Rank groups by this column [default: records]' -r -f -a "records\t''
bytes\t''
tombstones\t''
sum\t''
min\t''
max\t''
avg\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s o -l offset -d 'Start offset, @TIME or range [default: start]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l key -d 'Only records with exactly this key' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l partitioner -d 'With --key, read only that key\'s partition' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l grep -d 'Search the value, key (k:) or a header (h:NAME:)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l sample -d 'Only this share of the keys, e.g. 1%' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s s -l deserializer -d 'Decode records: auto, avro, int64, FILE, …' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l on-error -d 'On a bad record: fail (default), skip or raw' -r -f -a "fail\t''
skip\t''
raw\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l jq -d 'Same as --where' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l output -d 'Print text (default), csv or json' -r -f -a "text\t''
csv\t''
json\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l max-memory -d 'Memory for groups or keys, in MiB [default: 1024]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l exact-cells -d 'With --output csv, write cells unchanged'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from count" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to -d 'Copy to this profile, local cluster or brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l map -d 'Edit each record with a jq expression' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l value-schema -d 'Encode values with this schema' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l key-schema -d 'Encode keys with this schema' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l txn -d 'Copy exactly once with this transactional ID' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l progress-topic -d 'Store the progress of --txn in this topic' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l dead-letter -d 'Write bad records to this topic and continue' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s p -l partitions -d 'Number of partitions [default: same as the source]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s r -l replicas -d 'Replication factor [default: same as the source]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s c -l config -d 'Override a config on the target (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l to-registry -d 'Schema registry of the target' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s o -l offset -d 'Start offset, @TIME or range [default: start]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l key -d 'Only records with exactly this key' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l partitioner -d 'With --key, read only that key\'s partition' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l grep -d 'Search the value, key (k:) or a header (h:NAME:)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l sample -d 'Only this share of the keys, e.g. 1%' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s s -l deserializer -d 'Decode records: auto, avro, int64, FILE, …' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l on-error -d 'On a bad record: fail (default), skip or raw' -r -f -a "fail\t''
skip\t''
raw\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l jq -d 'Same as --where' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l http -d 'Serve /metrics and /health while running' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l follow -d 'Keep copying new records'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l dry-run -d 'Show a few records before and after'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l no-records -d 'Create the target without copying records'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l append -d 'Append to an existing target topic'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l keep-schema-ids -d 'Leave schema ids as they are in the source'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l allow-loss -d 'Copy even if the target would lose records'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from copy" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l to -d 'Read B from this profile, local cluster or brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l ignore -d 'Leave out timestamps or headers (repeatable)' -r -f -a "timestamps\t''
headers\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s o -l offset -d 'Only records from @TIME, or in @TIME:@TIME' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l show -d 'Show this many differences [default: 10]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l to-registry -d 'Schema registry of B\'s cluster' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l max-memory -d 'Memory for groups or keys, in MiB [default: 1024]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l by-key -d 'Compare the current value of each key'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l raw -d 'Compare stored bytes, without decoding schemas'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from diff" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l to -d 'Target topic [default: each record\'s original]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s o -l offset -d 'Start offset, @TIME or range [default: start]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l where -d 'Only records for which a jq expression is true' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l key -d 'Only records with exactly this key' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l partitioner -d 'With --key, read only that key\'s partition' -r -f -a "murmur2\t''
consistent\t''
consistent_random\t''
fnv1a\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l grep -d 'Search the value, key (k:) or a header (h:NAME:)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l sample -d 'Only this share of the keys, e.g. 1%' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s s -l deserializer -d 'Decode records: auto, avro, int64, FILE, …' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l on-error -d 'On a bad record: fail (default), skip or raw' -r -f -a "fail\t''
skip\t''
raw\t''"
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l jq -d 'Same as --where' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l progress-topic -d 'Store which records were sent in this topic' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l again -d 'Also send the records that earlier runs sent'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l overwrite -d 'Also replace newer state in a compacted target'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l allow-loss -d 'Send even if the target would misplace records'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from redrive" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s n -l records -d 'Wait for at least N records' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l timeout -d 'Fail after this long [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from wait" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from compact" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand topic; and __fish_seen_subcommand_from expire" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "list" -d 'List groups with state, members and lag'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "describe" -d 'Show members, assignments, committed offsets and lag'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "reset" -d 'Reset a group\'s committed offsets'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "export" -d 'Print committed offsets as CSV (topic,partition,offset)'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "delete" -d 'Delete empty groups and their committed offsets'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "forget" -d 'Delete committed offsets for topics a group no longer consumes'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "kick" -d 'Remove members from a group and trigger a rebalance'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "config" -d 'Show and change group configs'
complete -c klog -n "__fish_klog_using_subcommand group; and not __fish_seen_subcommand_from list ls describe reset export delete forget kick config wait" -f -a "wait" -d 'Wait until a group has caught up, or has its members'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l names -d 'Print only the names (faster)'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l watch -d 'Refresh every two seconds'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l to -d 'New offset, e.g. earliest, latest, N, -N or @TIME' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s t -l topic -d 'Only this topic or these partitions (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from reset" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from export" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from forget" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l all -d 'Remove all members'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from kick" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -f -a "get" -d 'Show config values and their sources'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -f -a "set" -d 'Set group configs'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from config" -f -a "unset" -d 'Reset group configs to their defaults'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s t -l topic -d 'Wait only for this topic (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l members -d 'Wait until the group is stable with N members' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l timeout -d 'Fail after this long [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l ready -d 'Wait until no later record can be missed'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand group; and __fish_seen_subcommand_from wait" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -f -a "list" -d 'List transactional IDs and their transaction state'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -f -a "describe" -d 'Show a transaction\'s producer, state and partitions'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -f -a "producers" -d 'Show the idempotent producer state of partitions'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -f -a "hanging" -d 'Find open transactions that no coordinator tracks'
complete -c klog -n "__fish_klog_using_subcommand txn; and not __fish_seen_subcommand_from list ls describe producers hanging abort" -f -a "abort" -d 'Abort open transactions'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l state -d 'Filter by state, e.g. Ongoing (repeatable)' -r -f -a "Empty\t''
Ongoing\t''
PrepareCommit\t''
PrepareAbort\t''
CompleteCommit\t''
CompleteAbort\t''
PrepareEpochFence\t''
Dead\t''"
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l producer-id -d 'Filter by producer ID (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l longer-than -d 'Only transactions open for longer, e.g. 30s' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from producers" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s p -l partitions -d 'Only these partitions, e.g. 0,1,5-7' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l longer-than -d 'Minimum producer idle time [default: 15m]' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s r -l regex -d 'Treat names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from hanging" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s t -l topic -d 'Topic of the hanging transaction' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s p -l partition -d 'Partition of the hanging transaction' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s o -l offset -d 'First offset of the hanging transaction' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand txn; and __fish_seen_subcommand_from abort" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "list" -d 'List subjects, or the versions of some'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "get" -d 'Print a schema'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "register" -d 'Register a schema under a subject'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "check" -d 'Check whether a schema is compatible with a subject'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "delete" -d 'Delete a subject or one of its versions'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "compatibility" -d 'Show or set a compatibility level'
complete -c klog -n "__fish_klog_using_subcommand schema; and not __fish_seen_subcommand_from list ls get register check delete compatibility serve" -f -a "serve" -d 'Run a schema registry on any Kafka cluster'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l deleted -d 'Include soft-deleted versions'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l deleted -d 'Include soft-deleted versions'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from get" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l type -d 'Schema type [default: from the file]' -r -f -a "avro\t''
protobuf\t''
json-schema\t''"
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l reference -d 'Reference a registered schema (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l normalize -d 'Store the schema in normalized form'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from register" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l type -d 'Schema type [default: from the file]' -r -f -a "avro\t''
protobuf\t''
json-schema\t''"
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l reference -d 'Reference a registered schema (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s I -l proto-path -d 'Look for .proto imports in DIR (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from check" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l permanent -d 'Delete permanently instead of soft-deleting'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l global -d 'Use the global config; omit SUBJECT'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l reset -d 'Delete the config, so that the default applies'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from compatibility" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l listen -d 'HTTP listener [default: 127.0.0.1:8081]' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l topic -d 'Topic that stores the schemas [default: _schemas]' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l replicas -d 'Replication factor if the topic is created' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l compatibility -d 'Level if none is set [default: BACKWARD]' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l tls-cert -d 'Serve HTTPS with this certificate' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l tls-key -d 'PEM private key, if --tls-cert lacks it' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l no-auth -d 'Let anyone read and change every subject'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l authorize -d 'Apply the brokers\' ACLs, and fail without SASL'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l no-authorize -d 'Ignore the brokers\' ACLs'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l read-only -d 'Reject all changes'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand schema; and __fish_seen_subcommand_from serve" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -f -a "get" -d 'Show each broker\'s config values and their sources'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -f -a "describe" -d 'Show configs with their descriptions and all their sources'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -f -a "set" -d 'Set dynamic broker configs'
complete -c klog -n "__fish_klog_using_subcommand config; and not __fish_seen_subcommand_from get describe set unset" -f -a "unset" -d 'Remove dynamic broker configs'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l broker -d 'Only this broker' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from get" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l broker -d 'Only this broker' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from describe" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l broker -d 'Only this broker' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l broker -d 'Only this broker' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand config; and __fish_seen_subcommand_from unset" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -f -a "list" -d 'List users with their SCRAM mechanisms and iteration counts'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -f -a "create" -d 'Create a user'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -f -a "password" -d 'Change a user\'s password'
complete -c klog -n "__fish_klog_using_subcommand user; and not __fish_seen_subcommand_from list ls create password delete" -f -a "delete" -d 'Delete users, or their credentials for one mechanism'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l mechanism -d 'SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]' -r -f -a "SCRAM-SHA-256\t''
SCRAM-SHA-512\t''"
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l iterations -d 'SCRAM iteration count, 4096 to 16384' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l password-stdin -d 'Read the password from the first line of stdin'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from create" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l mechanism -d 'SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]' -r -f -a "SCRAM-SHA-256\t''
SCRAM-SHA-512\t''"
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l iterations -d 'SCRAM iteration count, 4096 to 16384' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l password-stdin -d 'Read the password from the first line of stdin'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from password" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l mechanism -d 'SCRAM-SHA-256 or SCRAM-SHA-512 [default: both]' -r -f -a "SCRAM-SHA-256\t''
SCRAM-SHA-512\t''"
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l keep-acls -d 'Keep the allow ACLs that name the users'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand user; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -f -a "list" -d 'List quotas'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -f -a "set" -d 'Set quotas'
complete -c klog -n "__fish_klog_using_subcommand quota; and not __fish_seen_subcommand_from list ls set remove" -f -a "remove" -d 'Remove quotas'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l user -d 'Quota for this user' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l client-id -d 'Quota for this client ID' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l ip -d 'Quota for this IP address' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l user-defaults -d 'Default quota for users without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l client-defaults -d 'Default quota for client IDs without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l ip-defaults -d 'Default quota for IP addresses without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l user -d 'Quota for this user' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l client-id -d 'Quota for this client ID' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l ip -d 'Quota for this IP address' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l user-defaults -d 'Default quota for users without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l client-defaults -d 'Default quota for client IDs without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l ip-defaults -d 'Default quota for IP addresses without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l dry-run -d 'Validate the change without making it'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l user -d 'Quota for this user' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l client-id -d 'Quota for this client ID' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l ip -d 'Quota for this IP address' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l user-defaults -d 'Default quota for users without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l client-defaults -d 'Default quota for client IDs without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l ip-defaults -d 'Default quota for IP addresses without their own'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l dry-run -d 'Validate the change without making it'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand quota; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -f -a "list" -d 'List ACLs'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -f -a "add" -d 'Add ACLs that allow or deny operations'
complete -c klog -n "__fish_klog_using_subcommand acl; and not __fish_seen_subcommand_from list ls add remove" -f -a "remove" -d 'Remove ACLs'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l user -d 'User name, or \'*\' for all users (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s t -l topic -d 'Topic name or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s g -l group -d 'Consumer group ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l txn-id -d 'Transactional ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l cluster -d 'The cluster resource'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l user -d 'User name, or \'*\' for all users (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s t -l topic -d 'Topic name or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s g -l group -d 'Consumer group ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l txn-id -d 'Transactional ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l from -d 'Client IP address or CIDR subnet [default: any]' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l cluster -d 'The cluster resource'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l deny -d 'Deny the operations instead of allowing them'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from add" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l user -d 'User name, or \'*\' for all users (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s t -l topic -d 'Topic name or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s g -l group -d 'Consumer group ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l txn-id -d 'Transactional ID or \'PREFIX*\' (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l from -d 'Client IP address or CIDR subnet [default: any]' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l cluster -d 'The cluster resource'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l allow -d 'Remove only allow ACLs'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l deny -d 'Remove only deny ACLs'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l all -d 'Remove all ACLs'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l dry-run -d 'Show the matching ACLs without removing them'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand acl; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand export" -l without -d 'Leave out these kinds, separated by commas' -r -f -a "topics\t''
users\t''
acls\t''
quotas\t''
group-configs\t''
schemas\t''"
complete -c klog -n "__fish_klog_using_subcommand export" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand export" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand export" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand export" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand export" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand export" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand export" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand export" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand export" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand export" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand export" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand export" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand export" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand apply" -s f -l file -d 'YAML or JSON file, directory, or - (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l prune -d 'Delete what is not in the files' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l without -d 'Leave out these kinds, separated by commas' -r -f -a "topics\t''
users\t''
acls\t''
quotas\t''
group-configs\t''
schemas\t''"
complete -c klog -n "__fish_klog_using_subcommand apply" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand apply" -l check -d 'Only show the differences; exit with 1 if any exist'
complete -c klog -n "__fish_klog_using_subcommand apply" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand apply" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand apply" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand apply" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand apply" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand apply" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand apply" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand serve" -s c -l config -d 'Read a YAML or .properties config file' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l set -d 'Set a Kafka broker config (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l node-id -d 'Node ID [default: 1]' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l listen -d 'Client listener [default: 127.0.0.1:9092]' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l advertise -d 'Address advertised to clients' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l internal-listen -d 'Listener for traffic between nodes' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l peers -d 'Controller quorum voters (1, 3 or 5)' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l first-user -d 'Create a super user if no user exists' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l data -d 'Data directory [default: ./klog-data]' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l http -d 'Serve /metrics, /healthz and /readyz' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-listen -d 'Also run a schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-tls-cert -d 'Certificate for HTTPS on the registry' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-tls-key -d 'PEM private key, if in a separate file' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l log-level -d 'Log level [default: info]' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l log-format -d 'Log format [default: text]' -r -f -a "text\t''
json\t''"
complete -c klog -n "__fish_klog_using_subcommand serve" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand serve" -l env -d 'Read configs from KAFKA_* variables'
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-authorize -d 'Apply the ACLs to the registry; needs SASL'
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-no-authorize -d 'Make the registry ignore the ACLs'
complete -c klog -n "__fish_klog_using_subcommand serve" -l registry-read-only -d 'Reject all changes to the registry'
complete -c klog -n "__fish_klog_using_subcommand serve" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand serve" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand serve" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand serve" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand serve" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand rest" -l listen -d 'Listen address' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l allow-origin -d 'Let the web pages of this origin use the proxy' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l allow-host -d 'Also answer to this host name' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l tls-cert -d 'Serve HTTPS with this certificate' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l tls-key -d 'PEM private key, if not in the --tls-cert file' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand rest" -l read-only -d 'Reject all writes and commits'
complete -c klog -n "__fish_klog_using_subcommand rest" -l allow-anonymous -d 'Listen beyond loopback without logins'
complete -c klog -n "__fish_klog_using_subcommand rest" -l allow-http -d 'Take passwords without TLS beyond loopback'
complete -c klog -n "__fish_klog_using_subcommand rest" -l allow-expired -d 'Accept records older than the retention'
complete -c klog -n "__fish_klog_using_subcommand rest" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand rest" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand rest" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand rest" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand rest" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand mirror" -s t -l topic -d 'Mirror only this topic (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l exclude -d 'Leave out matching topics (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l prefix -d 'Put this before each topic\'s name in the target' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l groups -d 'Also copy the committed offsets of matching groups' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l name -d 'Source consumer group that stores the progress' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l replicas -d 'Replication factor of new topics' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l http -d 'Serve /metrics and /health while running' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand mirror" -s r -l regex -d 'Treat topic names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l allow-loss -d 'Copy even if the target would lose records'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l keep-schema-ids -d 'Also copy records whose schema ids conflict'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l follow -d 'Keep mirroring new records'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l dry-run -d 'Show what would be mirrored'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand mirror" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand mirror" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand mirror" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand mirror" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand backup" -s t -l topic -d 'Only this topic (repeatable) [default: all]' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l exclude -d 'Leave out matching topics (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l groups -d 'Only the offsets of matching groups (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l without -d 'Leave out these kinds, separated by commas' -r -f -a "users\t''
acls\t''
quotas\t''
group-configs\t''
schemas\t''"
complete -c klog -n "__fish_klog_using_subcommand backup" -l keep -d 'Delete what no moment of this period needs' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l interval -d 'The interval of --follow [default: 1m]' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l timeout -d 'Wait for open transactions [default: 30s]' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l http -d 'Serve /metrics and /health while running' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand backup" -s r -l regex -d 'Treat topic names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand backup" -l follow -d 'Keep running, and save what is new at each interval'
complete -c klog -n "__fish_klog_using_subcommand backup" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand backup" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand backup" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand backup" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand backup" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand restore" -l until -d 'Restore this moment [default: the last run]' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s t -l topic -d 'Only this topic (repeatable) [default: all]' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l exclude -d 'Leave out matching topics (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l groups -d 'Only the offsets of matching groups (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l prefix -d 'Put this before each topic\'s name' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l with -d 'Also restore these kinds, separated by commas' -r -f -a "acls\t''
quotas\t''
group-configs\t''"
complete -c klog -n "__fish_klog_using_subcommand restore" -l replicas -d 'Replication factor of new topics' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s c -l config -d 'Override a config of all topics (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l progress-topic -d 'Store the progress in this topic' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l registry -d 'Schema registry' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand restore" -s r -l regex -d 'Treat topic names as regular expressions'
complete -c klog -n "__fish_klog_using_subcommand restore" -l offsets-only -d 'Only set the groups back to their saved offsets'
complete -c klog -n "__fish_klog_using_subcommand restore" -l include-deleted -d 'Also restore deleted topics and records'
complete -c klog -n "__fish_klog_using_subcommand restore" -l keep-schema-ids -d 'Restore no schemas, and change no schema ids'
complete -c klog -n "__fish_klog_using_subcommand restore" -l allow-loss -d 'Restore what exists, even if records are lost'
complete -c klog -n "__fish_klog_using_subcommand restore" -l dry-run -d 'Verify and list the backup, without a cluster'
complete -c klog -n "__fish_klog_using_subcommand restore" -s y -l yes -d 'Do not ask before ACLs take access away'
complete -c klog -n "__fish_klog_using_subcommand restore" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand restore" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand restore" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand restore" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand restore" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -f -a "dump" -d 'Print the batches or records in log segments'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -f -a "verify" -d 'Check checksums, offsets, indexes and leader epochs'
complete -c klog -n "__fish_klog_using_subcommand log; and not __fish_seen_subcommand_from dump verify repair" -f -a "repair" -d 'Remove corrupt data from logs and keep every valid batch'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s f -l format -d 'Print records with a format string' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s J -l json-lines -d 'Print each record as a line of JSON'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l raw -d 'Do not decode internal records'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from dump" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from verify" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l dry-run -d 'Show the changes without making them'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand log; and __fish_seen_subcommand_from repair" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "list" -d 'List profiles'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "set" -d 'Create or update a profile from -b, -F and -X'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "properties" -d 'List the client properties that -X accepts'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "unset" -d 'Remove properties from a profile'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "use" -d 'Set the current profile, or clear it if NAME is omitted'
complete -c klog -n "__fish_klog_using_subcommand profile; and not __fish_seen_subcommand_from list ls set properties unset use delete" -f -a "delete" -d 'Delete a profile'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from list ls" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l read-only -d 'Allow no change of the cluster or its schema registry'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l read-write -d 'Undo --read-only'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from set" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from properties" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from unset" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from use" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s y -l yes -d 'Do not ask for confirmation'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l dry-run -d 'Only check that the profile exists'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand profile; and __fish_seen_subcommand_from delete" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand completions" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand completions" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand completions" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand completions" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand completions" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand completions" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand links" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand links" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand links" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand links" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand links" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand links" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand links" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand links" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand links" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand links" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand links" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand links" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c klog -n "__fish_klog_using_subcommand man" -s b -l brokers -d 'Bootstrap brokers' -r
complete -c klog -n "__fish_klog_using_subcommand man" -s X -l property -d 'Set a Kafka client property (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand man" -s F -l properties -d 'Read brokers and client properties from a file' -r
complete -c klog -n "__fish_klog_using_subcommand man" -l profile -d 'Use the brokers and client properties of this profile' -r
complete -c klog -n "__fish_klog_using_subcommand man" -l proxy -d 'Connect through a SOCKS5 proxy, such as ssh -D' -r
complete -c klog -n "__fish_klog_using_subcommand man" -l address-map -d 'Reach a broker at another address (repeatable)' -r
complete -c klog -n "__fish_klog_using_subcommand man" -l password-command -d 'Get the SASL password or token from a command' -r
complete -c klog -n "__fish_klog_using_subcommand man" -l json -d 'Print results and errors as JSON'
complete -c klog -n "__fish_klog_using_subcommand man" -l no-headers -d 'Omit the header line of tables'
complete -c klog -n "__fish_klog_using_subcommand man" -s q -l quiet -d 'Print only data, warnings and errors'
complete -c klog -n "__fish_klog_using_subcommand man" -s v -l verbose -d 'Print more detail'
complete -c klog -n "__fish_klog_using_subcommand man" -s h -l help -d 'Print help (see more with \'--help\')'

# Complete names, such as topics, and fixed values, such as config keys.
function __klog_has_names
    set -l before (commandline -opc)
    set -l word (commandline -ct)
    set -g __klog_names (klog --complete (math (count $before) - 1) $before[2..] "$word" 2>/dev/null | string replace -r '\t.*' '')
    set -q __klog_names[1]
end
complete -c klog -n __klog_has_names -f -a '$__klog_names'
complete -c klog -n __klog_has_names -l api -l backlog -l compression -l config -l dead-letter -l deserializer -l error -l group -l log-level -l name -l offset -l port -l profile -l progress-topic -l property -l sasl -l set -l share -l to -l topic -l unset -l with -l without -s X -s c -s g -s o -s s -s t -s z -x -a '$__klog_names'
for link in klog-produce klog-consume klog-cluster klog-browse klog-top klog-console klog-bench klog-topic klog-group klog-txn klog-schema klog-config klog-user klog-quota klog-acl klog-export klog-apply klog-serve klog-rest klog-mirror klog-backup klog-restore klog-log klog-profile klog-completions klog-links klog-man
    complete -c $link -w (string replace - ' ' $link)
end
