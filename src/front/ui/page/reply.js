/* Reads the replies of /ui/run: text is a string or {base64}, numbers beyond 2^53 are {integer}, and so on. */
import { bytes_of } from './text.js';

export const error_of = (reply) =>
    reply !== null && typeof reply === 'object' && 'error' in reply ? reply.error : null;

export const is_text = (reply) =>
    typeof reply === 'string' || (reply !== null && typeof reply === 'object' && 'base64' in reply);

/* A text of which the server has sent the beginning: {text, bytes of the whole}. */
export function cut_of(reply) {
    return reply !== null && typeof reply === 'object' && 'cut' in reply
        ? { text: reply.cut, bytes: reply.bytes }
        : null;
}

/* The text that there is, whole or not. */
export const text_in = (reply) => cut_of(reply)?.text ?? reply;

export function number(reply) {
    if (reply === null || reply === undefined || reply === '') return NaN;
    return Number(typeof reply === 'object' ? (reply.integer ?? reply.double) : reply);
}

export const score_text = (reply) => String(reply?.double ?? reply?.integer ?? text_in(reply));

/* The pairs of a map; arrays have a method of that name. */
export const map_of = (reply) =>
    reply !== null && typeof reply === 'object' && !Array.isArray(reply) ? (reply.map ?? null) : null;

/* Names and values by turns, as [name, value]: of a map, of a flat array as RESP2 has them, or of an array of pairs. */
export function pairs(reply) {
    const items = map_of(reply) ?? (Array.isArray(reply) ? reply : []);
    const found = [];

    if (map_of(reply) || items.every((item) => Array.isArray(item) && item.length === 2)) return items;
    for (let i = 0; i + 1 < items.length; i += 2) found.push([items[i], items[i + 1]]);
    return found;
}

/* A map whose names are known to be simple. */
export const fields = (reply) => Object.fromEntries(pairs(reply));

/* The lines `name:value` of INFO. */
export function info(reply) {
    const found = {};

    if (!is_text(reply)) return found;
    for (const line of (typeof reply === 'string' ? reply : new TextDecoder().decode(bytes_of(reply))).split('\r\n')) {
        const colon = line.indexOf(':');

        if (colon > 0) found[line.slice(0, colon)] = line.slice(colon + 1);
    }
    return found;
}

/* `a=1,b=2` in such a line. */
export function parts(value) {
    return Object.fromEntries(
        value.split(',').map((part) => {
            const equals = part.indexOf('=');

            return [part.slice(0, equals), part.slice(equals + 1)];
        }),
    );
}
