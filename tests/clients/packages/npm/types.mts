// The installed package has types, and they reject mistakes.
import { startKlog, type Klog } from 'klog-broker';

await using klog: Klog = await startKlog({ nodes: 3, topics: { orders: 6 }, sasl: 'PLAIN' });
export const brokers: string[] = klog.brokers.split(',');
// @ts-expect-error: not a number
await startKlog({ nodes: '3' });
