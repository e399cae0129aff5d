/* What the page knows of the cluster as a whole: who leads, who answers. Comes from /status, which needs no login, so
 * the head of the page stays right whatever a user may see. */
import { fields, info } from './reply.js';
import { run, status } from './server.js';

/* How long the addresses of the other nodes' pages are used before they are asked for again. */
const PAGES_MS = 60e3;

export const cluster = {
    here: null /* the last /status of this node */,
    is_away: false /* this node does not answer */,
    names: new Map() /* node id → name */,
    pages: new Map() /* node id → where its /ui is */,
};

export async function look() {
    try {
        cluster.here = await status();
        cluster.is_away = false;
    } catch {
        cluster.is_away = true;
    }
}

export const name_of = (id) => cluster.names.get(Number(id)) ?? String(id);

/* The ids of all members, the lowest first. */
export function members() {
    return cluster.here ? [cluster.here.id, ...cluster.here.peers.map((p) => p.id)].sort((a, b) => a - b) : [];
}

/* Those that can be asked something now. */
export function reachable() {
    const gone = new Set(cluster.here?.peers.filter((p) => !p.connected).map((p) => p.id));

    return members().filter((id) => !gone.has(id));
}

/* A command that a node answers about itself, for run(). */
export const at = (id, ...command) => (id === cluster.here.id ? command : ['HF.NODE', id, ...command]);

/* Returns the URL of the page of the node with this client address and INFO, or null. */
export function page_of(address, told) {
    const host = address?.slice(0, address.lastIndexOf(':'));

    return host && Number(told?.http_port) ? `${location.protocol}//${host}:${Number(told.http_port)}/ui` : null;
}

/* INFO of a node: remembers its name, and where it has a page like this one. */
export function learn(reply) {
    const told = info(reply);
    const id = Number(told.raft_node_id);

    if (!id) return told;
    cluster.names.set(id, told.member_name || String(id));
    const page = page_of(cluster.here?.peers.find((p) => p.id === id)?.client_address, told);

    if (page) cluster.pages.set(id, page);
    return told;
}

let pages_asked = { ids: '', at_ms: 0 };

/* The addresses are needed when this node can no longer be asked, whichever view was open. Permissions are checked first,
 * because a refusal would appear in the log of the ACL. */
export async function learn_pages() {
    const ids = reachable().filter((id) => id !== cluster.here.id);
    const commands = ids.map((id) => at(id, 'INFO', 'server', 'raft', 'members'));

    if (String(ids) === pages_asked.ids && Date.now() - pages_asked.at_ms < PAGES_MS) return;
    if (ids.length > 0 && (await run([commands[0], ['INFO']], { path: 'check', in_root: true })).every(Boolean))
        (await run(commands, { in_root: true })).forEach(learn);
    pages_asked = { ids: String(ids), at_ms: Date.now() };
}

/* Returns [id, URL] of the nodes that responded when this node last did. The URL leads to the open view. */
export const other_pages = () =>
    reachable()
        .filter((id) => cluster.pages.has(id))
        .map((id) => [id, cluster.pages.get(id) + location.search + location.hash]);

/* HF.MEMBER LIST as [{id, name, role, ...}]. */
export function learn_members(reply) {
    const rows = Array.isArray(reply) ? reply.map(fields) : [];

    for (const row of rows) cluster.names.set(Number(row.id), row.name);
    return rows;
}
