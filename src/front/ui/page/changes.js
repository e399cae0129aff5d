/* The changes that the key browser offers, as edit() takes them. All keep the expiry time or lease of the key, except
 * the change of the expiry time itself. */
import { bytes_input, is_same, line_input, NotSaved } from './edit.js';
import { number, score_text, text_in } from './reply.js';
import { moment, shown } from './text.js';

const removal = (noun, seen, plan) => ({ verb: 'Remove', note: `Remove this ${noun}?`, seen, plan: () => plan });

const replacement = (label, seen, probe, command, ...options) => ({
    inputs: [bytes_input(label, seen)],
    seen,
    show: (current) => shown(text_in(current), { chars: 2000, lines: true }),
    plan: (value) => ({ probe, commands: [[...command, value, ...options]] }),
});

/* The new member is added first: removing the last one would delete the key with its expiry time. */
const renaming = (member, seen, test, add, remove) => ({
    inputs: [bytes_input('Member', member)],
    seen,
    plan: (name) => ({
        probe: [...test, member],
        vacant: !is_same(name, member) && [...test, name],
        commands: [[...add, name], ...(is_same(name, member) ? [] : [[...remove, member]])],
    }),
});

/* An index does not identify an element, so nothing is offered for overwriting. */
const at_index = (change) => ({
    ...change,
    show: null,
    conflict: 'The list has moved, or another client has changed this element. Cancel to see the current list.',
});

export const string_change = (key, value) => replacement('Value', value, ['GET', key], ['SET', key], 'KEEPTTL');

/* For each type: how an element is added, and the changes of a row by the text of their buttons. */
export const EDITS = {
    hash: {
        add: (key) => ({
            inputs: [bytes_input('Field'), bytes_input('Value')],
            plan: (field, value) => ({ vacant: ['HEXISTS', key, field], commands: [['HSET', key, field, value]] }),
        }),
        row: (key, [field, value]) => ({
            /* HSET would remove the expiry time of the field. */
            Edit: () =>
                replacement('Value', value, ['HGET', key, field], ['HSETEX', key, 'KEEPTTL', 'FIELDS', 1, field]),
            Remove: () => removal('field', value, { probe: ['HGET', key, field], commands: [['HDEL', key, field]] }),
        }),
    },
    list: {
        add: (key) => ({
            inputs: [bytes_input('Element')],
            plan: (element) => ({ commands: [['RPUSH', key, element]], is_once: true }),
        }),
        row: (key, [index, element]) => ({
            Edit: () => at_index(replacement('Element', element, ['LINDEX', key, index], ['LSET', key, index])),
            Remove() {
                /* No command removes by index, so the element is first given a unique value. */
                const mark = `removed-${crypto.getRandomValues(new Uint32Array(4)).join('-')}`;
                const commands = [
                    ['LSET', key, index, mark],
                    ['LREM', key, 1, mark],
                ];
                const plan = { probe: ['LINDEX', key, index], commands, is_once: true };

                return at_index(removal('element', element, plan));
            },
        }),
    },
    set: {
        add: (key) => ({
            inputs: [bytes_input('Member')],
            plan: (member) => ({ vacant: ['SISMEMBER', key, member], commands: [['SADD', key, member]] }),
        }),
        row: (key, [member]) => ({
            Edit: () => renaming(member, 1, ['SISMEMBER', key], ['SADD', key], ['SREM', key]),
            Remove: () =>
                removal('member', 1, { probe: ['SISMEMBER', key, member], commands: [['SREM', key, member]] }),
        }),
    },
    zset: {
        add: (key) => ({
            inputs: [bytes_input('Member'), line_input('Score')],
            plan: (member, score) => ({ vacant: ['ZSCORE', key, member], commands: [['ZADD', key, score, member]] }),
        }),
        row: (key, [member, score]) => ({
            Edit: () => ({
                inputs: [line_input('Score', score_text(score))],
                seen: score,
                show: score_text,
                plan: (fresh) => ({ probe: ['ZSCORE', key, member], commands: [['ZADD', key, fresh, member]] }),
            }),
            Rename: () => renaming(member, score, ['ZSCORE', key], ['ZADD', key, score_text(score)], ['ZREM', key]),
            Remove: () =>
                removal('member', score, { probe: ['ZSCORE', key, member], commands: [['ZREM', key, member]] }),
        }),
    },
};

const UNITS_MS = { ms: 1, s: 1e3, m: 60e3, min: 60e3, h: 3600e3, d: 86400e3 };

/* end: the reply of PEXPIRETIME. */
export const expiry_change = (key, end, ttl_ms) => ({
    inputs: [line_input('Expires in', ttl_ms >= 0 ? `${Math.ceil(ttl_ms / 1000)} s` : 'never')],
    note: 'For example 90 s, 15 min, 2 h, 7 d or never. This detaches the key from its lease, if it has one.',
    seen: end,
    show: (current) => (number(current) < 0 ? 'does not expire' : `expires at ${moment(number(current))}`),
    plan(text) {
        const [, n, unit = 's'] = /^(\d+(?:\.\d+)?) *(ms|s|m|min|h|d)?$/.exec(text.toLowerCase()) ?? [];
        const ms = Math.round(Number(n) * UNITS_MS[unit]);
        const is_never = text.toLowerCase() === 'never';

        if (!is_never && !(ms > 0)) throw new NotSaved('Enter a time above zero, such as 15 min, or never.');
        return { probe: ['PEXPIRETIME', key], commands: [is_never ? ['PERSIST', key] : ['PEXPIRE', key, ms]] };
    },
});
