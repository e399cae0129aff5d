/* The last hour of each node, as HF.HISTORY tells it. Only what is new is asked for; what a node told before it went
 * away is kept. */
import { error_of, fields, number } from './reply.js';

const HOUR_MS = 3600e3;
/* The shortest time that is shown, while no node has more to tell. */
const SPAN_MIN_MS = 60e3;
/* How rows of several nodes become one: they share a rate, but the slowest of them decides how long something takes. */
const SUMS = new Set(['reads', 'writes', 'errors', 'clients']);

export class History {
    #nodes = new Map(); /* of each node: time slot → {column: value} */
    #step_ms = 0;
    #end_ms = 0;

    /* The seconds to ask a node for. */
    missing(node) {
        const slots = this.#nodes.get(node);

        if (!slots?.size) return HOUR_MS / 1000;
        return (Math.min(HOUR_MS, Math.max(0, Date.now() - slots.last_ms) + 2 * this.#step_ms) / 1000) | 0;
    }

    /* Returns whether there was anything in the reply. */
    add(node, reply) {
        const { step, end, columns, rows } = error_of(reply) || reply === undefined ? {} : fields(reply);

        if (!step || !rows?.length) return false;
        const slots = this.#nodes.get(node) ?? new Map();

        this.#step_ms = number(step) * 1000;
        rows.forEach((row, i) => {
            const slot = Math.round((number(end) - (rows.length - 1 - i) * this.#step_ms) / this.#step_ms);

            slots.end = slot;
            slots.set(slot, Object.fromEntries(columns.map((name, j) => [name, number(row[j])])));
        });
        slots.last_ms = Date.now();
        this.#nodes.set(node, slots);
        this.#end_ms = Math.max(this.#end_ms, number(end));
        for (const known of this.#nodes.values()) {
            for (const slot of known.keys()) {
                if (slot * this.#step_ms < this.#end_ms - HOUR_MS) known.delete(slot);
            }
        }
        return true;
    }

    /* node: null means all. The times in ms since 1970, of the last hour or since something is known, and for each
     * column its values at these; NaN where nothing is known. */
    series(node, columns) {
        const ends = [...this.#nodes.values()].map((slots) => slots.end);

        if (ends.length === 0) return { times: [], values: columns.map(() => []) };
        /* Up to where all have told, but for those that tell no more: half a sum would look like a fall. */
        const last = Math.min(...ends.filter((end) => end >= Math.max(...ends) - 2));
        const first = Math.min(...[...this.#nodes.values()].map((slots) => slots.keys().next().value));
        const n = Math.min(HOUR_MS / this.#step_ms, Math.max(SPAN_MIN_MS / this.#step_ms, last - first + 1));
        const from = node === null ? [...this.#nodes.values()] : [this.#nodes.get(node) ?? new Map()];
        const times = [],
            values = columns.map(() => []);

        for (let slot = last - n + 1; slot <= last; slot++) {
            const rows = from.map((slots) => slots.get(slot)).filter(Boolean);

            times.push(slot * this.#step_ms);
            columns.forEach((column, i) => {
                const known = rows.map((row) => row[column]).filter(Number.isFinite);

                values[i].push(
                    known.length === 0 ? NaN : SUMS.has(column) ? known.reduce((a, b) => a + b) : Math.max(...known),
                );
            });
        }
        return { times, values };
    }
}
