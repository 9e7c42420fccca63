#!/usr/bin/env python3
"""Checks how real clients react to `klog cluster fault` and `klog cluster reset`.

Each worker is started as `COMMAND BROKERS TOPIC`. It reads one command per line, and prints `ok`, `ok RESULT` or `error TEXT`:

    plain VALUE        produces to partition 0 with retries and without idempotence
    idempotent VALUE   the same with idempotence
    consume            returns the next value as a member of the group TOPIC
    consume after-reset
                       the same, but the client may first report that the log was emptied or the member removed
    commit             commits the group's position

Its clients have the client id TOPIC, and stay open until stdin ends.
"""
import argparse
import json
import queue
import shlex
import subprocess
import sys
import threading

TIMEOUT = 90


def klog(*words):
    done = subprocess.run([args.klog, *words], capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert done.returncode == 0, f'klog {" ".join(words)}: {done.stderr}'
    return done.stdout


def cluster(*words):
    return klog('cluster', *words, '--name', args.cluster)


class Worker:
    def __init__(self, name, command):
        self.name, self.lines = name, queue.Queue()
        self.create_topic()
        self.process = subprocess.Popen([*shlex.split(command), args.brokers, name], text=True, stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE)
        threading.Thread(target=lambda: [self.lines.put(line.strip()) for line in self.process.stdout], daemon=True).start()

    def create_topic(self):
        klog('-b', args.brokers, 'topic', 'create', self.name, '-p', '1', '-r', '3', '--if-not-exists')

    def send(self, command):
        print(command, file=self.process.stdin, flush=True)

    def result(self):
        return self.lines.get(timeout=TIMEOUT)

    def run(self, command):
        self.send(command)
        return self.result()

    def under_fault(self, command, api, *action, times=1):
        """Runs a command, and checks that it used up the fault."""
        added = json.loads(cluster('fault', 'add', '--json', '--client-id', self.name, '--api', api, '--times', str(times), *action))
        try:
            result = self.run(command)
            hits = [fault['hits'] for fault in json.loads(cluster('fault', 'list', '--json'))['faults'] if fault['id'] == added['id']]
            assert hits == [times], f'{hits} hits, and the result {result!r}'
            return result
        finally:
            cluster('fault', 'clear')

    def stored(self):
        return klog('-b', args.brokers, 'consume', self.name, '-o', 'beginning', '-e').split()


def expect(actual, expected):
    assert actual == expected, f'expected {expected!r}, got {actual!r}'


def expect_error(result, text):
    assert result.startswith('error') and text in result.lower(), f'expected an error with {text!r}, got {result!r}'


def a_retriable_error_is_retried(worker):
    expect(worker.under_fault('idempotent retried', 'Produce', '--error', 'NOT_ENOUGH_REPLICAS', times=3), 'ok')
    expect(worker.stored().count('retried'), 1)


def a_fatal_error_surfaces(worker):
    expect_error(worker.under_fault('plain denied', 'Produce', '--error', 'TOPIC_AUTHORIZATION_FAILED'), 'authoriz')
    expect(worker.stored().count('denied'), 0)


def a_dropped_response_duplicates_without_idempotence(worker):
    expect(worker.under_fault('plain twice', 'Produce', '--drop-response'), 'ok')
    expect(worker.stored().count('twice'), 2)


def a_dropped_response_does_not_duplicate_with_idempotence(worker):
    expect(worker.under_fault('idempotent once', 'Produce', '--drop-response'), 'ok')
    expect(worker.stored().count('once'), 1)


def a_disconnect_is_retried_without_a_duplicate(worker):
    expect(worker.under_fault('plain resent', 'Produce', '--disconnect'), 'ok')
    expect(worker.stored().count('resent'), 1)


def a_consumer_retries_its_fetch(worker):
    first, *rest = worker.stored()
    expect(worker.under_fault('consume', 'Fetch', '--topic', worker.name, '--error', 'NOT_LEADER_OR_FOLLOWER', times=2), f'ok {first}')
    expect([worker.run('consume') for _ in rest], [f'ok {value}' for value in rest])


def a_failed_commit_surfaces(worker):
    expect_error(worker.under_fault('commit', 'OffsetCommit', '--group', worker.name, '--error', 'OFFSET_METADATA_TOO_LARGE'), 'metadata')
    expect(worker.run('commit'), 'ok')


def open_clients_work_after_a_reset(worker):
    """A write may fail loudly, but every acknowledged one must be stored once and reach the consumer."""
    # More records than before the reset, so that a consumer that kept its position would skip some without an error.
    values = [(kind, f'{kind}-{number}') for number in range(5) for kind in ('idempotent', 'plain')]
    acknowledged = [value for kind, value in values if worker.run(f'{kind} {value}') == 'ok']
    expect(acknowledged[-2:], ['idempotent-4', 'plain-4'])
    expect(worker.stored(), acknowledged)
    expected, results = [f'ok {value}' for value in acknowledged], []
    while expected[-1] not in results and len(results) < 2 * len(expected):
        results.append(worker.run('consume after-reset'))
    # A member that reads before it has rejoined starts again at the first record.
    expect(results, expected[:max(0, len(results) - len(expected))] + expected)


def check(test, worker):
    title = f'request-faults: {worker.name}: {test.__name__.replace("_", " ")}'
    try:
        test(worker)
    except (AssertionError, queue.Empty, BrokenPipeError) as error:
        print(f'FAIL {title} -- {error!r}', flush=True)
        return False
    print(f'PASS {title}', flush=True)
    return True


def main():
    workers = [Worker(*worker.split('=', 1)) for worker in args.worker]
    tests = [a_retriable_error_is_retried, a_fatal_error_surfaces, a_dropped_response_duplicates_without_idempotence,
             a_dropped_response_does_not_duplicate_with_idempotence, a_disconnect_is_retried_without_a_duplicate,
             a_consumer_retries_its_fetch, a_failed_commit_surfaces]
    try:
        results = [check(test, worker) for worker in workers for test in tests]
        cluster('fault', 'add', '--api', 'Produce', '--disconnect')
        cluster('reset', '-y')
        expect(json.loads(cluster('fault', 'list', '--json')), {'faults': []})
        for worker in workers:
            worker.create_topic()
        results += [check(open_clients_work_after_a_reset, worker) for worker in workers]
    finally:
        for worker in workers:
            worker.process.kill()
    print(f'{results.count(True)} passed, {results.count(False)} failed')
    return not all(results)


if __name__ == '__main__':
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('klog')
    parser.add_argument('cluster')
    parser.add_argument('brokers')
    parser.add_argument('--worker', action='append', metavar='NAME=COMMAND', required=True)
    args = parser.parse_args()
    sys.exit(main())
