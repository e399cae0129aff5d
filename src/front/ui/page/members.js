/* Who belongs to the cluster, and copies of the state on their way. */
import { at, cluster, learn, learn_members, name_of, reachable } from './cluster.js';
import { h, show, table } from './dom.js';
import { links_to_console } from './link.js';
import { answered } from './refusal.js';
import { error_of, number, parts as parts_of } from './reply.js';
import { run } from './server.js';
import { count, duration, size } from './text.js';

const NO_COPIES = 'None. A member receives a copy of the state when it needs entries that the log no longer has.';

let parts;

const yes = (value) => value === true || value === 1;
const or_unknown = (value) => (value === null || value === undefined ? '–' : count(number(value)));
/* The server's role "spare" denotes a reservation. */
const role_of = (m) => (yes(m.spare) ? 'spare' : m.role === 'spare' ? 'pending' : m.role);

const MEMBERS = [
    { title: 'Member', class: 'titled', cell: (m) => m.name },
    { title: 'ID', class: 'number', cell: (m) => m.id },
    {
        title: 'Role',
        cell: (m) => [role_of(m), yes(m.leader) && [', ', h('span', { class: 'role leader' }, 'leader')]],
    },
    { title: 'Zone', cell: (m) => m.zone || '–' },
    { title: 'Connected', cell: (m) => (yes(m.self) || yes(m.connected) ? 'yes' : h('span', { class: 'bad' }, 'no')) },
    { title: 'Lag (entries)', class: 'number', cell: (m) => or_unknown(m.lag) },
    { title: 'Client address', cell: (m) => m['client-address'] || '–' },
    { title: 'Peer address', cell: (m) => m.address },
    { title: 'Feature level', class: 'number', cell: (m) => or_unknown(m.level) },
];

const COPIES = [
    { title: 'From', cell: (c) => `node ${name_of(c.is_out ? c.node : c.member)}` },
    { title: 'To', cell: (c) => `node ${name_of(c.is_out ? c.member : c.node)}` },
    { title: 'Phase', cell: (c) => c.phase },
    {
        title: 'Done',
        cell: (c) => [
            h('progress', { max: Number(c.total_bytes) || 1, value: c.done_bytes, 'aria-label': 'done' }),
            ` ${size(Number(c.done_bytes))} of ${size(Number(c.total_bytes))}`,
        ],
    },
    { title: 'Rate', class: 'number', cell: (c) => `${size(Number(c.bytes_per_second))}/s` },
    {
        title: 'Time left',
        class: 'number',
        cell: (c) =>
            Number(c.bytes_per_second) ? duration(((c.total_bytes - c.done_bytes) / c.bytes_per_second) * 1000) : '–',
    },
];

const CHANGES = [
    ['Transfer leadership', 'HF.TRANSFER <member>'],
    ['Promote', 'HF.MEMBER PROMOTE <member>'],
    ['Demote', 'HF.MEMBER DEMOTE <member>'],
    ['Make a spare', 'HF.MEMBER SPARE <member>'],
    ['Add', 'HF.MEMBER ADD <name> <peer-address>'],
    ['Remove', 'HF.MEMBER REMOVE <member>'],
    ['Replace', 'HF.MEMBER REPLACE <old> <new>'],
];

/* Both ends of a copy tell of it; the sender knows more. */
function copies_of(node, told) {
    return Object.keys(told)
        .filter((name) => /^copy\d+$/.test(name))
        .map((name) => {
            const copy = parts_of(told[name]);

            return { ...copy, node, is_out: copy.direction === 'out' };
        });
}

function only_once(copies) {
    return copies.filter(
        (c) => c.is_out || !copies.some((o) => o.is_out && o.node === Number(c.member) && Number(o.member) === c.node),
    );
}

export const members_view = {
    name: 'members',
    title: 'Members',
    every_ms: 5000,

    build(section) {
        parts = { members: h('div', null), copies: h('div', null) };
        section.append(parts.members, parts.copies);
    },

    async refresh() {
        const asked = reachable();
        const leader = asked.includes(cluster.here.leader_id) ? cluster.here.leader_id : cluster.here.id;
        /* Only the leader knows how far the others are. */
        const [list, ...infos] = await run([
            at(leader, 'HF.MEMBER', 'LIST'),
            ...asked.map((id) => at(id, 'INFO', 'server', 'raft', 'members', 'copies')),
        ]);
        const copies = asked.flatMap((id, i) => (error_of(infos[i]) ? [] : copies_of(id, learn(infos[i]))));
        const changes = await links_to_console(CHANGES);

        show(
            parts.members,
            answered(
                [list],
                table('Members', MEMBERS, learn_members(list), (m) => m.id, 'No member is known.'),
            ),
            changes,
        );
        show(
            parts.copies,
            answered(
                infos,
                table(
                    'State transfers',
                    COPIES,
                    only_once(copies),
                    (c) => `${c.node}-${c.direction}-${c.member}`,
                    infos.some(error_of) ? 'None on the nodes that answered.' : NO_COPIES,
                ),
            ),
        );
    },
};
