/* What the page knows of the cluster as a whole: who leads, who answers. Comes from /status, which needs no login, so
 * the head of the page stays right whatever a user may see. */
import { status } from './server.js';
import { fields, info } from './reply.js';

export const cluster = {
    here: null /* the last /status of this node */,
    heard_ms: 0 /* when that was */,
    is_away: false /* this node does not answer */,
    names: new Map() /* node id → name */,
    pages: new Map() /* node id → where its /ui is */,
};

export async function look() {
    try {
        cluster.here = await status();
        cluster.heard_ms = Date.now();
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

/* HF.MEMBER LIST as [{id, name, role, ...}]. */
export function learn_members(reply) {
    const rows = Array.isArray(reply) ? reply.map(fields) : [];

    for (const row of rows) cluster.names.set(Number(row.id), row.name);
    return rows;
}
