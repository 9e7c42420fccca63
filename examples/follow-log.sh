#!/bin/sh
# Forwards each line of a log file to a topic as it is written. Stop it with Ctrl-C.
#
#   sh examples/follow-log.sh /var/log/syslog [TOPIC=logs]
#
# The key is the host name, which keeps each host's lines in order. Rejected records are saved in TOPIC.failed;
# retry them with `klog produce -J`. Set KLOG to the path of the binary if `klog` is not on the PATH.
set -eu

file=${1:?usage: sh examples/follow-log.sh FILE [TOPIC]}
topic=${2:-logs}
host=$(uname -n)
# -F follows the file across log rotation; -n +1 includes the existing lines.
tail -n +1 -F "$file" | "${KLOG:-klog}" produce "$topic" --create -k "$host" -H "file=$file" --failed "$topic.failed"
