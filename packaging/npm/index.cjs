// Temporary Kafka-compatible clusters for tests. types.d.cts documents the interface. This is CommonJS so that Jest can load it too.
'use strict';
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { join } = require('node:path');

/** @type {typeof import('./types.cjs').startKlog} */
async function startKlog(options = {}) {
  const { nodes, configs = {}, topics = [], registry, tls, sasl, file, port, firstNodeId, args = [], ...unknown } = options;
  if (Object.keys(unknown).length > 0) throw new TypeError(`unknown options for startKlog: ${Object.keys(unknown).join(', ')}`);
  const isList = typeof topics === 'string' || Array.isArray(topics);
  const topicList = isList ? [topics].flat() : Object.entries(topics).map(([name, partitions]) => `${name}:${partitions}`);
  const holder = launch([
    ...['cluster', 'run', '--hold', ...flags({ nodes, tls, sasl, file, port, firstNodeId, with: registry ? 'registry' : undefined })],
    ...topicList.map((topic) => `--topic=${topic}`),
    ...Object.entries(configs).map(([key, value]) => `--set=${key}=${value}`),
    ...args,
  ]);
  const details = JSON.parse((await holder.firstLine('stdout')) ?? (await holder.finish('cannot start the cluster')));
  for (const warning of details.warnings ?? []) process.emitWarning(`klog: ${warning}`, 'KlogWarning');
  // A cluster that is never stopped must not keep Node.js running.
  holder.keepAlive(false);

  /** @type {import('./types.cjs').Klog['run']} */
  async function run(args, { input = '' } = {}) {
    if (!Array.isArray(args)) throw new TypeError("run takes an array, as in run(['topic', 'list'])");
    // With --quiet, stderr has only warnings and errors.
    const command = launch(['--quiet', ...args], details.cli_env);
    command.child.stdin.end(input);
    const stdout = await command.finish(`klog ${args.slice(0, 2).join(' ')} failed`);
    if (command.output.stderr) process.emitWarning(command.output.stderr.trim(), 'KlogWarning');
    return stdout;
  }
  /** @param {string[]} args */
  const call = async (...args) => void (await run(args));
  async function stop() {
    holder.keepAlive(true);
    if (!holder.child.stdin.writableEnded) holder.child.stdin.end('\n');
    await holder.finish('the cluster failed');
  }

  return {
    brokers: details.brokers,
    clientProperties: details.librdkafka_properties,
    env: details.env,
    directory: details.directory,
    securityProtocol: details.security_protocol,
    caFile: details.ca_file,
    saslMechanism: details.sasl_mechanism,
    username: details.username,
    password: details.password,
    registryUrl: details.registry_url,
    tokenUrl: details.token_url,
    stop,
    [Symbol.asyncDispose]: stop,
    run,
    addFault: async (fault) => JSON.parse(await run(['cluster', 'fault', 'add', '--json', ...flags(fault)])).id,
    faults: async () => JSON.parse(await run(['cluster', 'fault', 'list', '--json'])).faults,
    removeFault: (id) => call('cluster', 'fault', 'remove', String(id)),
    clearFaults: () => call('cluster', 'fault', 'clear'),
    async trace(filter, body) {
      const tracer = launch(['cluster', 'trace', '--json', ...flags(filter)], details.cli_env);
      if ((await tracer.firstLine('stderr'))?.startsWith('klog: tracing')) {
        try {
          await body();
        } finally {
          tracer.child.kill('SIGTERM');
        }
      }
      const lines = (await tracer.finish('klog cluster trace failed')).split('\n');
      if (tracer.output.stderr.includes('klog: lost ')) {
        throw new Error(`the trace is incomplete: use a narrower filter\n${tracer.output.stderr}`);
      }
      return lines.filter(Boolean).map((line) => JSON.parse(line));
    },
    waitForGroup: (group, { timeoutMs = 30000, ...options } = {}) =>
      call('group', 'wait', ...flags({ ...options, timeout: `${timeoutMs}ms` }), '--', group),
    waitForTopic: (topic, records, { timeoutMs = 30000, ...options } = {}) =>
      call('topic', 'wait', ...flags({ ...options, records, timeout: `${timeoutMs}ms` }), '--', topic),
    saveSnapshot: (name) => call('cluster', 'snapshot', 'save', '-y', '--', name),
    restoreSnapshot: (name) => call('cluster', 'snapshot', 'restore', '-y', '--', name),
    reset: ({ keepTopics, timeoutMs } = {}) =>
      call('cluster', 'reset', '-y', ...flags({ keepTopics, timeout: timeoutMs === undefined ? undefined : `${timeoutMs}ms` })),
    compact: (topic) => call('topic', 'compact', '--', topic),
    expire: (topic) => call('topic', 'expire', '--', topic),
  };
}

/**
 * Starts klog and collects its output.
 * @param {string[]} args
 * @param {Record<string, string>} [env]
 */
function launch(args, env) {
  const child = spawn(process.env.KLOG || join(__dirname, 'klog'), args, { env: { ...process.env, ...env } });
  const output = { stdout: '', stderr: '' };
  child.stdout.setEncoding('utf8').on('data', (text) => (output.stdout += text));
  child.stderr.setEncoding('utf8').on('data', (text) => (output.stderr += text));
  // klog may exit without reading its input. The exit code tells whether that is a failure.
  child.stdin.on('error', () => {});
  const closed = once(child, 'close');
  return {
    child,
    output,
    /** Returns the first line of a stream, or undefined if klog exits first. @param {'stdout' | 'stderr'} stream */
    async firstLine(stream) {
      while (!output[stream].includes('\n')) {
        if (await Promise.race([once(child[stream], 'data').then(() => false), closed])) break;
      }
      return output[stream].match(/^(.*?)\n/s)?.[1];
    },
    /** Waits for klog to exit and returns its stdout. @param {string} what */
    async finish(what) {
      const [code, signal] = await closed;
      if (code === 0) return output.stdout;
      // With --json, the error is on stdout.
      const message = output.stderr + (args.includes('--json') ? output.stdout : '');
      throw new Error(`${what} (${signal ?? `exit code ${code}`}):\n${message.trim()}`);
    },
    /** @param {boolean} enabled */
    keepAlive(enabled) {
      const pipes = /** @type {import('node:net').Socket[]} */ ([child.stdin, child.stdout, child.stderr]);
      for (const handle of [child, ...pipes]) handle[enabled ? 'ref' : 'unref']();
    },
  };
}

/**
 * Turns `{ clientId: 'a', disconnect: true }` into `--client-id=a --disconnect`.
 * @param {object} values
 */
function flags(values) {
  return Object.entries(values)
    .filter(([, value]) => ![undefined, null, false].includes(value))
    .map(([name, value]) => `--${name.replace(/[A-Z]/g, '-$&').toLowerCase()}${value === true ? '' : `=${value}`}`);
}

module.exports = { startKlog };
