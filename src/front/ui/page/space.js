/* What uses the space, for the overview. `reply` is that of HF.SPACE; an error shows nothing. */
import { h, table } from './dom.js';
import { listing } from './listing.js';
import { fields, number, text_in } from './reply.js';
import { shown, size } from './text.js';

const KINDS = { keys: 'Keys', topics: 'Topics', tables: 'Tables', tenants: 'Tenants', journal: 'Journal' };

const DISK = /^the disk of node ((\d+)(?: \([^)]*\))?)(?: of shard (\d+))?/;

function refusal_of(reason) {
    const [, label, id, shard = 0] = DISK.exec(reason) ?? [];
    const node = listing.now?.shards[shard]?.nodes.find((each) => each.id === Number(id));
    const text = node ? reason.replace(label, () => node.name) : reason;

    return {
        text: `${text[0].toUpperCase()}${text.slice(1)}.`,
        concerns: (other) => (id ? other === Number(shard) : /^the (topics|tables) /.test(reason)),
    };
}

/* Each has a sentence with the cause and the remedy, and reports whether it concerns a shard as a whole. */
export const space_refusals = (reply) => (fields(reply).refusals ?? []).map(text_in).map(refusal_of);

export function lost_triggers(reply) {
    const space = fields(reply);
    const first = (space['first-lost-triggers'] ?? []).map((names) => names.map(text_in));
    const texts = first.map(
        ([database, name, trigger]) =>
            `The table ${name} of the SQL database ${database} was rebuilt without its trigger ${trigger}.`,
    );

    if (first.length > 0 && number(space['lost-triggers']) > first.length)
        texts.push('More triggers were lost: see holdfast database notices.');
    return texts;
}

function largest(list = []) {
    if (list.length === 0) return '–';
    return h(
        'span',
        null,
        list.flatMap(([name, bytes], i) => [
            i > 0 && ', ',
            shown(text_in(name), { chars: 40 }),
            ` ${size(number(bytes))}`,
        ]),
    );
}

export function space_table(reply) {
    const space = fields(reply);
    const free = (kind) => (kind === 'tables' ? number(space['free-in-tables']) : 0);
    const used = (kind) => `${size(number(space[kind]))}${free(kind) > 0 ? ` (${size(free(kind))} free)` : ''}`;
    const columns = [
        { title: 'Kind', class: 'titled', cell: (kind) => KINDS[kind] },
        {
            title: 'Size',
            class: 'number',
            cell: (kind) => (kind === 'tenants' ? h('span', { class: 'note' }, 'included above') : used(kind)),
        },
        { title: 'Largest', class: 'wide-on-phone', cell: (kind) => largest(space[`largest-${kind}`]) },
    ];

    const kinds = Object.keys(KINDS).filter((kind) => kind !== 'tenants' || space['largest-tenants']?.length > 0);

    return 'refusals' in space && table('Space', columns, kinds, (kind) => kind, '');
}
