#!/bin/sh
# Produces lines, kills a partition leader halfway, and consumes the lines with two members of one consumer group.
# Fails if a line is lost, duplicated or changed.
#
#   klog cluster run -- sh examples/pipeline.sh [LINES=100000]
#
# Also works with any Kafka cluster, where it kills no broker: KLOG_BROKERS=host:9092 sh examples/pipeline.sh
# Set KLOG to the path of the binary if `klog` is not on the PATH.
set -eu

lines=${1:-100000}
: "${KLOG_BROKERS:?run this script with: klog cluster run -- sh examples/pipeline.sh}"
klog=${KLOG:-klog}
work=$(mktemp -d)
children=''
finish() {
    for child in $children; do kill "$child" 2>/dev/null || true; done
    rm -rf "$work"
}
trap finish EXIT
trap 'exit 130' INT TERM
fail() { echo "pipeline: FAILED: $*" >&2; exit 1; }
# BSD wc pads its result with spaces.
count() { cat "$@" | wc -l | tr -d ' '; }

nodes=$(echo "$KLOG_BROKERS" | tr ',' '\n' | count)
topic=pipeline-$$ group=pipeline-$$
if [ "$nodes" -ge 3 ]; then
    "$klog" topic create "$topic" -p 6 -r 3 >&2
else
    "$klog" topic create "$topic" -p 6 >&2
fi
echo "pipeline: producing $lines lines to topic $topic (6 partitions) at $KLOG_BROKERS" >&2

# BSD seq would print a million as 1e+06.
awk -v lines="$lines" 'BEGIN { for (i = 1; i <= lines; i++) print "order " i }' >"$work/sent"
keyed() { awk '{ print "key" $2 % 1000 "\t" $0 }'; }
mkfifo "$work/pipe"
"$klog" produce "$topic" -K "$(printf '\t')" <"$work/pipe" & producer=$!
children=$producer
exec 3>"$work/pipe"
head -n $((lines / 2)) "$work/sent" | keyed >&3

# Kill a node only in the local cluster that KLOG_CLUSTER selects.
if [ -n "${KLOG_CLUSTER:-}" ] && [ "$nodes" -ge 3 ]; then
    leader=$("$klog" topic describe -q --no-headers "$topic" | awk 'NR == 1 { print $3 }')
    "$klog" cluster kill "$leader" >/dev/null || fail "cannot kill node $leader"
    echo "pipeline: killed node $leader, the leader of partition 0, after half of the lines" >&2
fi

# Two consumers share the partitions. They close descriptor 3, or the producer would never see the end of its input.
"$klog" consume "$topic" -g "$group" -o start -q >"$work/one" 3>&- & one=$!
"$klog" consume "$topic" -g "$group" -o start -q >"$work/two" 3>&- & two=$!
children="$producer $one $two"

tail -n +$((lines / 2 + 1)) "$work/sent" | keyed >&3
exec 3>&-
wait "$producer" || fail "klog produce exited with status $?"

tries=0
until [ "$(count "$work/one" "$work/two")" -ge "$lines" ]; do
    kill -0 "$one" 2>/dev/null && kill -0 "$two" 2>/dev/null || fail "a group member exited early"
    tries=$((tries + 1))
    [ "$tries" -le 300 ] || fail "after 30 s only $(count "$work/one" "$work/two") of $lines lines were consumed"
    sleep 0.1
done

# An interrupt makes a member commit what it printed and leave the group.
kill -INT "$one" "$two"
wait "$one" || fail "the first member exited with status $?"
wait "$two" || fail "the second member exited with status $?"
children=''

sort "$work/sent" >"$work/sent.sorted"
sort "$work/one" "$work/two" >"$work/read.sorted"
cmp "$work/sent.sorted" "$work/read.sorted" >&2 || fail "the consumed lines differ from the produced lines"
echo "pipeline: member one read $(count "$work/one") lines, member two $(count "$work/two")" >&2
"$klog" group describe "$group" >&2
echo "pipeline: $lines lines in, $lines out, every line exactly once"
