/* The key browser: a search, the tree of its keys, and the value of one key. The address identifies them. */
import { h, show } from './dom.js';
import { address_of_key, take_text } from './link.js';
import { refusals } from './refusal.js';
import { number } from './reply.js';
import { Tree } from './tree.js';
import { show_key } from './value.js';

const TYPES = ['string', 'hash', 'list', 'set', 'zset', 'stream', 'hf-lock'];
const DATABASES = 16;

let parts;
let tree = null;
let searched = null; /* the arguments of the tree */
let is_submitted = false; /* the next search comes from the form, so it opens a key of that name */
let query = new URLSearchParams();
let opened = null; /* the address of the key that is shown */

function show_tree() {
    show(parts.status, tree.status());
    show(parts.errors, refusals(tree.errors));
    show(parts.list, tree.rows(query));
}

/* The tree stays while the user goes from key to key. */
function search(database, input, type) {
    const id = JSON.stringify([database, input, type]);
    const address = is_submitted ? location.hash : null;

    if (searched !== id || tree.is_broken) {
        if (tree) tree.is_closed = true;
        searched = id;
        is_submitted = false;
        tree = new Tree(database, input, type, show_tree);
        tree.begin((key) => location.hash === address && location.replace(address_of_key(database, key, query)));
    }
    show_tree();
}

function find(event) {
    const wanted = new URLSearchParams();

    event.preventDefault();
    wanted.set('db', parts.database.value);
    if (parts.pattern.value) wanted.set('match', parts.pattern.value);
    if (parts.type.value) wanted.set('type', parts.type.value);
    searched = null; /* the same search once more is a new one */
    is_submitted = event.type === 'submit';
    if (`#/keys?${wanted}` === location.hash) dispatchEvent(new Event('hashchange'));
    else location.hash = `#/keys?${wanted}`;
}

async function show_chosen() {
    const key = take_text(query, 'key');
    const without = new URLSearchParams(query);

    without.delete('key');
    without.delete('key64');
    parts.both.classList.toggle('has-key', key !== null);
    if (key === null) {
        opened = null;
        show(parts.key, h('p', { class: 'note' }, 'Select a key to see and edit its value.'));
        return;
    }
    if (opened === String(query)) return;
    const mine = (opened = String(query));

    parts.key.replaceChildren();
    const is_read = await show_key(parts.key, number(query.get('db') ?? 0), key, `#/keys?${without}`, () =>
        tree.update(key),
    );

    if (!is_read && opened === mine) opened = null; /* refresh() tries again */
}

export const keys = {
    name: 'keys',
    title: 'Keys',
    every_ms: 5000,

    build(section) {
        parts = {
            database: h(
                'select',
                { id: 'keys-db', onchange: find },
                Array.from({ length: DATABASES }, (_, i) => h('option', { value: i }, i)),
            ),
            pattern: h('input', {
                id: 'keys-match',
                type: 'search',
                placeholder: 'user:42 or *:cart',
                autocapitalize: 'none',
                autocomplete: 'off',
                spellcheck: 'false',
            }),
            type: h(
                'select',
                { id: 'keys-type', onchange: find },
                h('option', { value: '' }, 'any type'),
                TYPES.map((type) => h('option', { value: type }, type)),
            ),
            status: h('div', { class: 'bar' }),
            errors: h('div', null),
            list: h('ul', { class: 'keys tree' }),
            key: h('div', { id: 'key' }),
            both: h('div', { class: 'both' }),
        };
        parts.both.append(h('div', { class: 'found' }, parts.status, parts.errors, parts.list), parts.key);
        section.append(
            h(
                'form',
                { class: 'bar', role: 'search', onsubmit: find },
                h('label', null, 'Name or pattern', parts.pattern),
                h('label', null, 'Type', parts.type),
                h('label', null, 'Database', parts.database),
                h('button', null, 'Find'),
            ),
            parts.both,
        );
    },

    open(wanted) {
        query = wanted;
        parts.database.value = query.get('db') ?? '0';
        parts.pattern.value = query.get('match') ?? '';
        parts.type.value = query.get('type') ?? '';
    },

    /* Keys are read when somebody asks for them, and again only after a failure. */
    async refresh() {
        search(number(query.get('db') ?? 0), query.get('match') ?? '', query.get('type') ?? '');
        show_chosen();
    },
};
