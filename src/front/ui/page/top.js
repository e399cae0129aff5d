/* Adds up HF.TOP of the nodes of all shards. */
import { at, cluster } from './cluster.js';
import { error_of, fields, number } from './reply.js';
import { run } from './server.js';

/* A name can be among the first of the cluster without being so on any node. */
const TOP = ['HF.TOP', 50];

async function ask_shard(shard, nodes) {
    const asked = nodes.filter((node) => number(node.reachable));
    const id_of = (node) => (shard === (cluster.here.shard ?? 0) ? number(node.id) : `${shard}/${number(node.id)}`);
    const replies = asked.length > 0 ? await run(asked.map((node) => at(id_of(node), ...TOP))) : [];

    return nodes.map((node) => {
        const reply = replies[asked.indexOf(node)];

        return { name: node.name, reply, problem: reply ? error_of(reply) : 'this node cannot reach it' };
    });
}

/* Returns the rows of one kind, ordered by their greatest share of these quantities. */
export function busiest(reports, field, quantities) {
    const sums = new Map();

    for (const row of reports.flatMap((report) => (report[field] ?? []).map(fields))) {
        const database = number(row.database ?? 0);
        const { name, tenant } = row;
        const id = JSON.stringify([database, name, tenant]);
        const sum = sums.get(id) ?? { id, name, tenant, database, reads: 0, writes: 0, bytes: 0, busy: 0 };

        for (const rate of ['reads', 'writes', 'bytes', 'busy']) sum[rate] += number(row[rate]);
        sums.set(id, { ...sum, requests: sum.reads + sum.writes });
    }
    const rows = [...sums.values()];
    const totals = quantities.map((quantity) => rows.reduce((total, row) => total + row[quantity], 0));
    const share = (row) => Math.max(...quantities.map((quantity, i) => row[quantity] / (totals[i] || 1)));

    return rows.sort((a, b) => share(b) - share(a));
}

/* Returns the reply of HF.TOP NODES, and [{name, reply, problem}] of the nodes. */
export async function ask_nodes() {
    const [list] = await run([['HF.TOP', 'NODES']]);
    const listed = error_of(list) ? [] : list.map(fields);
    /* During a split, both shards can list a node. */
    const nodes = listed.filter((node) => node === listed.find(({ name }) => name === node.name));
    const members_of = (shard) => nodes.filter((node) => number(node.shard) === shard);
    const fresh = [];

    for (const shard of new Set(nodes.map((node) => number(node.shard))))
        fresh.push(...(await ask_shard(shard, members_of(shard))));
    return { list, fresh };
}

export const reports_of = (answers) => answers.filter(({ problem }) => !problem).map(({ reply }) => fields(reply));
