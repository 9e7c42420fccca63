#!/usr/bin/env python3
"""Checks share consumers, optionally while the nodes of a local cluster are killed in turn.

Each worker is started as `COMMAND BROKERS TOPIC GROUP` with a group of its own, and closes its consumer when stdin ends.
A record's value is ACTION-N. The worker accepts `accept`, rejects `reject`, always releases `poison`, and releases `retry`
on its first delivery. It prints `got VALUE DELIVERY_COUNT` for each delivery, and `done VALUE` when the broker has confirmed
an accept or reject. Each group has a dead-letter topic, which must end up with the `reject` and `poison` records.
"""
import argparse
import collections
import json
import shlex
import subprocess
import sys
import threading
import time
import uuid

DELIVERY_COUNTS = {'accept': [1], 'reject': [1], 'retry': [1, 2], 'poison': [1, 2, 3, 4, 5]}
ACTIONS = ['accept'] * 7 + ['reject', 'retry', 'poison']
DLQ = 'errors.deadletterqueue'
WAVE = 100
TIMEOUT = 120
# klog's own consumer cannot reject, and does not print confirmations.
EXEC = '''read -r value; echo "got $value $KLOG_RECORD_DELIVERY_COUNT"
case $value/$KLOG_RECORD_DELIVERY_COUNT in poison* | retry*/1) exit 1; esac'''


class Worker:
    def __init__(self, name, group, command):
        self.name, self.group = name, group
        self.counts = collections.defaultdict(list)
        self.done, self.repeated = set(), []
        self.log = collections.deque(maxlen=5)
        self.process = subprocess.Popen(command, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()
        threading.Thread(target=self.log.extend, args=[self.process.stderr], daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            match line.split():
                case ['got', value, count]:
                    self.counts[value].append(int(count))
                    if value in self.done:
                        self.repeated.append(value)
                case ['done', value]:
                    self.done.add(value)

    def wait_for(self, what, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition(self):
            if self.process.poll() is not None or time.monotonic() > deadline:
                sys.exit(f'FAIL share: {self.name}: no {what}; exit status {self.process.poll()}, stderr {list(self.log)}')
            time.sleep(0.1)

    def close(self):
        if self.name == 'klog':
            self.process.terminate()
        self.process.stdin.close()
        status = self.process.wait(TIMEOUT)
        self.reader.join()
        return status


class Run:
    def __init__(self, args):
        self.args, self.topic = args, f'{args.prefix}-{uuid.uuid4().hex[:8]}'
        self.workers, self.values, self.results = [], [], []

    def klog(self, *words, stdin=''):
        target = ['--name', self.args.cluster] if words[0] == 'cluster' else ['-b', self.args.brokers]
        done = subprocess.run([self.args.klog, *words, *target], input=stdin, text=True, capture_output=True, timeout=TIMEOUT)
        if done.returncode:
            sys.exit(f'FAIL share: klog {shlex.join(words)}: {done.stderr} {done.stdout}')
        return done.stdout

    def describe(self, worker):
        return json.loads(self.klog('group', 'describe', worker.group, '--json'))['groups'][0]

    def start(self):
        replicas = '3' if self.args.cluster else '1'
        self.klog('topic', 'create', self.topic, '-p', '3', '-r', replicas)
        for name, _, command in (worker.partition('=') for worker in [*self.args.worker, 'klog']):
            group = f'{self.topic}-{name}'
            consume = ['consume', self.topic, '--share', group]
            self.klog(*consume, '-c', '0')
            self.klog('topic', 'create', f'dlq.{group}', '-p', '2', '-r', replicas, '-c', f'{DLQ}.group.enable=true')
            self.klog('group', 'config', 'set', group, f'{DLQ}.topic.name=dlq.{group}', f'{DLQ}.copy.record.enable=true')
            own = [self.args.klog, '-b', self.args.brokers, *consume, '-j', '2', '--retry-delay', '0s', '--exec', EXEC]
            self.workers.append(Worker(name, group, [*shlex.split(command), self.args.brokers, self.topic, group] if command else own))

    def produce(self, *flags):
        values = [f'{ACTIONS[n % len(ACTIONS)]}-{n}' for n in range(len(self.values), len(self.values) + WAVE)]
        self.klog('produce', self.topic, '-K', ':', *flags, stdin=''.join(f'{value}:{value}\n' for value in values))
        self.values += values

    def drain(self):
        for worker in self.workers:
            worker.wait_for('delivery of every record', lambda worker: len(worker.counts) == len(self.values))
            worker.wait_for('lag of 0', lambda worker: self.describe(worker)['lag'] == 0)

    def check(self, worker, what, expected, actual):
        self.results.append(expected == actual)
        print(f'PASS share: {worker.name}: {what}' if expected == actual else f'FAIL share: {worker.name}: {what} -- got {actual}')

    def records(self, topic):
        return [json.loads(line) for line in self.klog('consume', topic, '-e', '-J').splitlines()]

    def check_dead_letters(self, worker):
        causes = {'poison': 'Offset delivery count exceeded the threshold.'}
        if worker.name != 'klog':
            causes['reject'] = 'Offset rejected by client.'
        expected = {(one['key'], one['value'], one['partition'] % 2, self.topic, str(one['partition']), str(one['offset']),
                     worker.group, cause)
                    for one in self.records(self.topic) if (cause := causes.get(one['value'].split('-')[0]))}
        letters = [(one['key'], one['value'], one['partition'], *(h['value'] for h in one['headers'] if not h['name'].endswith('.count')))
                   for one in self.records(f'dlq.{worker.group}')]
        self.check(worker, 'every failed record has a dead letter, and no other', (True, set()), (bool(expected), expected ^ set(letters)))
        if not self.args.cluster:
            self.check(worker, 'no dead letter repeats without a failover', len(expected), len(letters))

    def run(self):
        self.start()
        self.produce('-z', 'lz4', '--txn', self.topic)
        self.drain()
        for worker in self.workers:
            wrong = {value: counts for value, counts in worker.counts.items() if counts != DELIVERY_COUNTS[value.split('-')[0]]}
            self.check(worker, 'accept, reject, release and the delivery limit', {}, wrong)
        # Every node leads a partition, and one of them coordinates the group. Workers pause for each record, so they hold locks.
        for node in '123' if self.args.cluster else '':
            self.produce()
            self.klog('cluster', 'kill', node)
            self.produce()
            self.drain()
            self.klog('cluster', 'start', node)
        for worker in self.workers:
            self.check(worker, 'closes and leaves the group', (0, []), (worker.close(), self.describe(worker)['members']))
            lost = [value for value in self.values if max(worker.counts[value], default=0) < (2 if value.startswith('retry') else 1)]
            self.check(worker, 'no record is lost', [], lost)
            self.check_dead_letters(worker)
            if worker.name != 'klog':
                self.check(worker, 'no delivery after a confirmed acknowledgement', (True, []), (bool(worker.done), worker.repeated))
        print(f'{self.results.count(True)} passed, {self.results.count(False)} failed')


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('klog')
    parser.add_argument('brokers')
    parser.add_argument('--cluster', help='kill the nodes of this three-node local cluster')
    parser.add_argument('--prefix', default='share', help='prefix of the topic and the groups')
    parser.add_argument('--worker', action='append', default=[], metavar='NAME=COMMAND')
    run = Run(parser.parse_args())
    try:
        run.run()
    finally:
        for worker in run.workers:
            worker.process.kill()
    sys.exit(not all(run.results))


if __name__ == '__main__':
    main()
