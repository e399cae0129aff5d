/* The lag of consumer groups. HF.GROUP covers only the partitions with a commit, so the others are added here: those of
 * all topics in which a group has a commit or an assignment. They count from their first offset. */
import { error_of, fields, number, pairs } from './reply.js';
import { read } from './server.js';

/* Commands in one request, whose replies share a limit. */
const BATCH = 100;

async function read_all(commands) {
    const replies = [];

    for (let at = 0; at < commands.length; at += BATCH)
        replies.push(...(await read(0, commands.slice(at, at + BATCH))));
    return replies;
}

/* The gaps that restores have left contain no records. */
function length_of({ first, end, gaps = [] }) {
    const missing = ([from, until]) => Math.max(0, Math.min(until, number(end)) - Math.max(from, number(first)));

    return gaps.reduce((n, gap) => n - missing(gap.map(number)), number(end) - number(first));
}

/* The server reports -1 for a partition whose shard is unreachable. */
const known = (reply) => (number(reply) >= 0 ? number(reply) : NaN);

function rows_of(topic, commits, reply) {
    const rows = commits.filter((c) => c.topic === topic).map((c) => ({ ...c, end: known(c.end), lag: known(c.lag) }));
    const committed = new Set(rows.map((row) => row.partition));

    if (error_of(reply)) return error_of(reply).startsWith('NOTOPIC') ? rows : [...rows, { topic, lag: NaN }];
    for (const p of reply.map(fields).filter(({ partition }) => !committed.has(partition)))
        rows.push({ topic, partition: p.partition, end: known(p.end), lag: known(p.end) >= 0 ? length_of(p) : NaN });
    return rows.sort((a, b) => a.partition - b.partition);
}

/* Returns for each name {replies, group, partitions, lag}. replies: those of DESCRIBE and OFFSETS. partitions: as in
 * OFFSETS, but without offset and time if there is no commit. A lag is NaN if it is not known. */
export async function read_groups(names) {
    const all = await read_all(names.flatMap((name) => ['DESCRIBE', 'OFFSETS'].map((sub) => ['HF.GROUP', sub, name])));
    const groups = names.map(() => {
        const replies = all.splice(0, 2);
        const group = fields(replies[0]);
        const commits = error_of(replies[1]) ? [] : replies[1].map(fields);
        const assigned = (group.members ?? []).flatMap((m) => pairs(fields(m).assignment).map(([topic]) => topic));

        return { replies, group, commits, topics: [...new Set([...commits.map((c) => c.topic), ...assigned])].sort() };
    });
    const topics = [...new Set(groups.flatMap((g) => g.topics))];
    const offsets = await read_all(topics.map((topic) => ['HF.TOPIC', 'OFFSETS', topic]));
    const by_topic = new Map(topics.map((topic, i) => [topic, offsets[i]]));

    return groups.map(({ replies, group, commits, topics: own }) => {
        const partitions = own.flatMap((topic) => rows_of(topic, commits, by_topic.get(topic)));
        /* Members have no assignment yet while they join. */
        const is_known = !replies.some(error_of) && (own.length > 0 || !(group.members?.length > 0));

        return { replies, group, partitions, lag: is_known ? partitions.reduce((sum, p) => sum + p.lag, 0) : NaN };
    });
}
