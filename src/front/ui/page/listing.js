/* The shards as HF.SHARD LIST last reported them. The other views know only the shard of this node. */
import { cluster } from './cluster.js';
import { error_of, fields, number } from './reply.js';
import { permitted, run } from './server.js';

const LIST = ['HF.SHARD', 'LIST'];
/* A node's number is its shard times this, plus its id among the members. */
const SHARD_IDS = 1e6;
/* How often a cluster with one shard is checked for idle nodes. */
const PROBE_MS = 60e3;

export const listing = {
    now: null /* {operator, split, shards, idle, spares, is_idle_complete, at_ms}, or null if it is not known */,
    errors: [] /* the reply, if it was an error */,
};
let probed_ms = -Infinity;

export const is_sharded = () => cluster.here?.shards > 1;

function node_of(reply) {
    const node = fields(reply);

    return {
        id: number(node.number) % SHARD_IDS,
        name: node.name,
        machine: node.machine || node.name,
        zone: node.zone,
        address: node.address,
        role: node.role,
        is_connected: number(node.connected) === 1,
        is_heard: number(node.heard) !== 0 /* a node of the previous release does not report it */,
        free_bytes: number(node['free-bytes']),
        copy_done: number(node['copy-done']),
        copy_bytes: number(node['copy-bytes']),
    };
}

function shard_of(reply) {
    const shard = fields(reply);

    return {
        id: number(shard.id),
        slots: shard.slots,
        state: shard.state,
        is_reached: shard.state !== 'unreachable',
        leader: shard.leader,
        pinned: shard.machines,
        staged: shard.staged,
        is_staged: number(shard['staged-voters']) > 0,
        keys: number(shard.keys),
        databases: number(shard.databases),
        bytes: number(shard.bytes),
        writes: number(shard.writes),
        common_lag: number(shard['common-lag']),
        nodes: shard.nodes.map(node_of),
    };
}

/* The counter is that of the leader, so it is comparable only while that stays the same. */
function with_rate(shard, at_ms) {
    const before = listing.now?.shards[shard.id];
    const is_comparable = shard.leader && before?.leader === shard.leader && shard.writes >= before.writes;

    return {
        ...shard,
        write_rate: is_comparable ? (1000 * (shard.writes - before.writes)) / (at_ms - listing.now.at_ms) : NaN,
    };
}

export async function list_shards() {
    const [reply] = await run([LIST]);
    const all = fields(reply);
    const at_ms = (probed_ms = performance.now());

    listing.errors = error_of(reply) ? [reply] : [];
    listing.now = error_of(reply)
        ? null
        : {
              operator: all.operator,
              split: all.split && fields(all.split),
              shards: all.shards.map((shard) => with_rate(shard_of(shard), at_ms)),
              idle: all.idle.map(node_of),
              spares: all.spares ?? [],
              is_idle_complete: number(all['idle-complete']) === 1,
              at_ms,
          };
    for (const node of listing.now?.shards[cluster.here.shard ?? 0]?.nodes ?? []) cluster.names.set(node.id, node.name);
}

/* Permissions are checked first, because a refusal would appear in the log of the ACL. */
export async function probe_shards() {
    if (is_sharded() || !cluster.here.leader_id || performance.now() - probed_ms < PROBE_MS) return;
    if ((await permitted({ list: [LIST] })).has('list')) await list_shards();
    probed_ms = performance.now();
}

export function uses_shards() {
    const { now } = listing;
    const is_growing = (shard) => shard.is_staged || shard.nodes.some((node) => node.role === 'assigned');

    return is_sharded() || Boolean(now && (now.split || now.idle.length > 0 || now.shards.some(is_growing)));
}

export const is_down = (shard, node) =>
    node.role !== 'assigned' && !(shard.is_reached ? node.is_connected : node.is_heard);

const names_of = (nodes) => nodes.map((node) => node.name).join(', ');

function shared_machines(shard) {
    const voters = shard.nodes.filter((node) => node.role === 'voter');

    return [...new Set(voters.map((node) => node.machine))]
        .map((machine) => voters.filter((node) => node.machine === machine))
        .filter((nodes) => nodes.length > 1)
        .map((nodes) => [
            'warn',
            `The voters ${names_of(nodes)} of shard ${shard.id} share the machine ${nodes[0].machine}. ` +
                'Run holdfast rebalance.',
        ]);
}

/* Returns a list of [class, text]. It omits the members of the shard `except`. */
export function problems_in_listing(shard, except = -1) {
    const down = shard.nodes.filter((node) => shard.id !== except && is_down(shard, node));
    const text = `Shard ${shard.id} is unreachable, so its slots are unavailable. Its nodes: ${names_of(shard.nodes)}.`;

    return [
        ...(shard.is_reached ? [] : [['bad', text]]),
        ...down.map((node) => ['bad', `Node ${node.name} of shard ${shard.id} is down.`]),
        ...shared_machines(shard),
    ];
}

/* The same for all shards. */
export function shard_problems(except = -1) {
    const shards = listing.now?.shards ?? [];
    const found = shards.flatMap((shard) => problems_in_listing(shard, except));

    if (shards[0]?.is_reached && !listing.now.operator && shards.some((shard) => shard.is_staged))
        found.push(['warn', 'A rebalance was interrupted. Run holdfast rebalance again.']);
    return found;
}
