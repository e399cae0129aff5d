/* Addresses of keys within the page, so that reload, back and bookmarks work for them. */
import { h } from './dom.js';
import { permitted } from './server.js';
import { shown } from './text.js';
import { split } from './words.js';

/* Adds a text of the server to an address: bytes that are no UTF-8 go by another name. */
export function put_text(query, name, value) {
    if (typeof value === 'string') query.set(name, value);
    else if (value) query.set(`${name}64`, value.base64);
}

export const take_text = (query, name) =>
    query.get(name) ?? (query.has(`${name}64`) ? { base64: query.get(`${name}64`) } : null);

export function address_of_key(database, key, query = new URLSearchParams()) {
    const full = new URLSearchParams(query);

    full.delete('key');
    full.delete('key64');
    full.set('db', database);
    put_text(full, 'key', key);
    return `#/keys?${full}`;
}

/* Returns the address of a view, such as "#/keys", in another tenant. */
export const in_tenant = (tenant, view) => `?${new URLSearchParams({ tenant })}${view}`;

/* Without a tenant, the key is in the current one. */
export function link_to_key(database, key, query, tenant) {
    const address = address_of_key(database, key, query);
    const href = tenant ? in_tenant(tenant, address) : address;

    return h('a', { class: 'key', href }, shown(key, { chars: 120, is_name: true }));
}

/* Ways to change what a view shows: commands that the console has ready, for the user to complete and run. It omits
 * those that the user may not run. changes: [name, lines, example]. The permissions are checked for the example, or else
 * for the last line. */
export async function links_to_console(changes) {
    const examples = changes.map(([name, lines, example]) => [name, [example ?? split(lines.split('\n').at(-1))]]);
    const names = await permitted(Object.fromEntries(examples));
    const links = changes
        .filter(([name]) => names.has(name))
        .map(([name, lines]) => [h('a', { href: `#/console?${new URLSearchParams({ lines })}` }, name), ' ']);

    return h('p', { class: 'changes', hidden: links.length === 0 }, 'Open in the console: ', links);
}
