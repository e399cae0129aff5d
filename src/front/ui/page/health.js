/* The problems of all shards that HF.SHARD LIST does not report: those in HF.SPACE and in the INFO of each member. */
import { cluster } from './cluster.js';
import { leader_problems, node_problems, upgrade_problems } from './nodes.js';
import { error_of, info } from './reply.js';
import { permitted, run } from './server.js';
import { site_problems } from './site.js';
import { lost_triggers, space_refusals } from './space.js';

const SECTIONS = ['server', 'clients', 'stats', 'memory', 'store', 'raft', 'members', 'integrity', 'archive'];
const SPACE = ['HF.SPACE', '3'];

let former = []; /* the reports of the last examination */

const is_own = (shard) => shard.id === (cluster.here.shard ?? 0);
const label = (shard, node) => `Node ${node.name} of shard ${shard.id}`;
const ask = (shard, node, sections) => ['HF.NODE', `${shard.id}/${node.id}`, 'INFO', ...sections];

/* Only the leader of another shard passes a query on. A node that is busy with one entry answers only INFO nowait. */
async function ask_members(shard, report) {
    const nodes = shard.nodes.filter((node) => (shard.is_reached ? node.is_connected : is_own(shard) && node.id > 0));
    const sections = shard.is_reached ? SECTIONS : ['nowait'];
    const replies = await run(nodes.map((node) => ask(shard, node, sections)));

    for (const [i, node] of nodes.entries()) {
        const is_busy = shard.is_reached && error_of(replies[i])?.startsWith('TIMEOUT');
        const [reply] = is_busy ? await run([ask(shard, node, ['nowait'])]) : [replies[i]];

        if (shard.is_reached && !error_of(replies[i])) report.infos.set(node.id, info(reply));
        else if (error_of(reply)) report.problems.push(['bad', `${label(shard, node)} does not respond.`]);
        else report.problems.push(['bad', `${label(shard, node)}: ${info(reply).raft_problem || 'it is busy'}`]);
    }
    for (const node of nodes.filter(({ id }) => report.infos.has(id)))
        report.problems.push(...node_problems(label(shard, node), report.infos.get(node.id), report.infos));
    report.at_ms = performance.now();
    report.leading = report.infos.get(nodes.find((node) => node.name === shard.leader)?.id);
    for (const [kind, text] of leader_problems(report.leading))
        report.problems.push([kind, `Shard ${shard.id}: ${text}`]);
}

/* The members section of each leader's INFO, by the id of its shard. */
export async function ask_leaders(shards) {
    const led = shards.flatMap((shard) => shard.nodes.filter((n) => n.name === shard.leader).map((n) => [shard, n]));
    const replies = await run(led.map(([shard, node]) => ask(shard, node, ['members'])));
    const infos = [];

    led.forEach(([shard], i) => (infos[shard.id] = error_of(replies[i]) ? null : info(replies[i])));
    return Array.from(infos);
}

/* Every member serves reads, so the rate is known only if all that answer did so the last time. */
function read_rate(report, before) {
    const reads = (from, id) => Number(from?.infos.get(id)?.total_state_reads);
    const added = [...report.infos.keys()].map((id) => reads(report, id) - reads(before, id));

    if (added.length === 0 || !added.every((n) => n >= 0)) return NaN;
    return (1000 * added.reduce((a, b) => a + b)) / (report.at_ms - before.at_ms);
}

const is_paused = ({ leading }) => Number(leading?.paused_timeout_milliseconds) > 0;

function lacks_memory(shard, reports) {
    const { leading } = reports[shard.id];
    const used = reports.reduce((sum, report) => sum + Number(report.leading?.used_memory_dataset ?? 0), 0);

    return leading?.maxmemory_policy === 'noeviction' && leading.maxmemory > 0 && used >= leading.maxmemory;
}

function hindrance_of(shard, report, is_full) {
    if (!shard.is_reached) return shard.state;
    if (report.leading?.raft_warning.startsWith('the shard was recovered')) return 'recovering';
    if (is_full) return 'refusing writes';
    return is_paused(report) ? 'paused' : null;
}

/* Returns {problems, reports}. The report of each shard has `infos` by node id, its `problems`, its `read_rate`, and a
 * `hindrance`: its state if it does not serve all commands. */
export async function examine(shards) {
    const allowed = await permitted({ nodes: [['HF.NODE', '1', 'INFO'], ['INFO']], space: [SPACE] });
    const reports = shards.map(() => ({ infos: new Map(), problems: [] }));
    const [space] = allowed.has('space') ? await run([SPACE]) : [null];
    /* The listing reports the shards that are unreachable. */
    const limits = space_refusals(space).filter(({ text }) => !text.startsWith('Shard '));

    for (const shard of allowed.has('nodes') ? shards : []) await ask_members(shard, reports[shard.id]);
    for (const shard of shards) {
        const is_full = lacks_memory(shard, reports) || limits.some(({ concerns }) => concerns(shard.id));

        reports[shard.id].hindrance = hindrance_of(shard, reports[shard.id], is_full);
        reports[shard.id].read_rate = read_rate(reports[shard.id], former[shard.id]);
    }
    former = reports;
    const problems = [
        ...limits.map(({ text }) => ['bad', text]),
        shards.some((shard) => lacks_memory(shard, reports)) && [
            'bad',
            'The keys have reached maxmemory, so writes that add keys are refused.',
        ],
        reports.some(is_paused) && ['bad', 'Commands are waiting for the end of CLIENT PAUSE.'],
        ...reports.flatMap((report) => report.problems),
        ...site_problems(reports.map((report) => report.leading)),
        ...upgrade_problems(reports.flatMap((report) => [...report.infos.values()])),
        ...lost_triggers(space).map((text) => ['warn', text]),
        error_of(space) && ['warn', `The limits on space were not checked: ${error_of(space)}`],
        allowed.size < 2 && ['warn', 'Some problems appear only with the permissions +info, +hf.node and +hf.space.'],
    ];

    return { problems: problems.filter(Boolean), reports };
}
