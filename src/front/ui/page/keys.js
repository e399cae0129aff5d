/* The key browser: a search, the tree of its keys, and the value of one key. The address identifies them. */
import { h, show } from './dom.js';
import { address_of_key, link_to_key, take_text } from './link.js';
import { refusals } from './refusal.js';
import { number } from './reply.js';
import { Tree } from './tree.js';
import { key_view } from './value.js';

const TYPES = ['string', 'hash', 'list', 'set', 'zset', 'stream', 'hf-lock'];
const DATABASES = 16;

let parts;
let tree = null;
let searched = null; /* the arguments of the tree */
let is_submitted = false; /* the next search comes from the form, so it opens a key of that name */
let query = new URLSearchParams();
let opened = null; /* the key that is shown: {address, id, database, key, is_busy}, and what key_view() returns */
const drafts = new Map(); /* by id: the keys that were left with an open form */
let has_moved = false; /* the address has changed since the last refresh */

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
    } else {
        tree.renew(has_moved);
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

function open_key(database, key) {
    const id = JSON.stringify([database, key]);
    const without = new URLSearchParams(query);

    without.delete('key');
    without.delete('key64');
    if (opened?.is_edited()) drafts.set(opened.id, opened);
    opened = drafts.get(id) ?? null;
    drafts.delete(id);
    if (key !== null) {
        opened ??= { id, database, key, ...key_view(database, key, `#/keys?${without}`, () => tree.update(key)) };
        opened.address = String(query);
    }
    parts.both.classList.toggle('has-key', key !== null);
    parts.key.replaceChildren(
        ...(opened?.children ?? [h('p', { class: 'note' }, 'Select a key to see and edit its value.')]),
    );
    show(
        parts.drafts,
        [...drafts.values()].map((draft) =>
            h('p', { class: 'warn' }, 'An edit is not saved: ', link_to_key(draft.database, draft.key)),
        ),
    );
    parts.drafts.hidden = drafts.size === 0;
}

async function show_chosen() {
    if (opened?.address !== String(query)) open_key(number(query.get('db') ?? 0), take_text(query, 'key'));
    const mine = opened;

    if (mine === null || mine.is_busy) return;
    mine.is_busy = true;
    await mine.update().finally(() => (mine.is_busy = false));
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
            drafts: h('div', { hidden: true }),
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
            parts.drafts,
            parts.both,
        );
    },

    open(wanted) {
        query = wanted;
        has_moved = true;
        parts.database.value = query.get('db') ?? '0';
        parts.pattern.value = query.get('match') ?? '';
        parts.type.value = query.get('type') ?? '';
    },

    async refresh() {
        search(number(query.get('db') ?? 0), query.get('match') ?? '', query.get('type') ?? '');
        has_moved = false;
        show_chosen();
    },
};
