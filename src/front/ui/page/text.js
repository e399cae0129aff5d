/* Text of users, shown so that nothing in it acts and that no two texts look alike: what cannot be seen is written as
 * the escapes that redis-cli and the console take. Also numbers, sizes and times for people. */
import { h } from './dom.js';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/* Controls, separators other than a plain blank, what has no width or no glyph, and what turns the direction. */
const UNSEEN = /[\p{C}\p{Default_Ignorable_Code_Point}\u2800]|(?! )\p{Z}/u;
const MARK = /\p{M}/u;
const SHORT = { '\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t' };

const hex = (byte) => `\\x${byte.toString(16).padStart(2, '0')}`;
const escape_of = (char) => SHORT[char] ?? [...encoder.encode(char)].map(hex).join('');

/* The bytes of a text of the server: a string, or {base64} where they are no UTF-8. */
export function bytes_of(value) {
    return typeof value === 'string'
        ? encoder.encode(value)
        : Uint8Array.from(atob(value.base64), (char) => char.charCodeAt(0));
}

/* Bytes as the server writes texts. */
export function text_of(bytes) {
    try {
        return decoder.decode(bytes);
    } catch {
        let chars = '';

        for (const byte of bytes) chars += String.fromCharCode(byte);
        return { base64: btoa(chars) };
    }
}

function length_in_utf8(lead) {
    return lead < 0x80 ? 1 : lead < 0xc2 ? 0 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : lead < 0xf5 ? 4 : 0;
}

/* [text, is an escape] for each character, and for each byte that belongs to none. */
function* pieces(value, is_plain) {
    if (typeof value === 'string') {
        const is_composed = value.normalize('NFC') === value;

        for (const char of value) {
            const is_told =
                !is_plain(char) &&
                (char === '\\' ||
                    UNSEEN.test(char) ||
                    (!is_composed && (MARK.test(char) || char.normalize('NFC') !== char)));

            yield is_told ? [escape_of(char), true] : [char, false];
        }
        return;
    }
    const bytes = bytes_of(value);

    for (let i = 0; i < bytes.length;) {
        const length = length_in_utf8(bytes[i]);
        const char = length ? text_of(bytes.subarray(i, i + length)) : null;

        if (typeof char === 'string') {
            yield* pieces(char, is_plain);
            i += length;
        } else {
            yield [hex(bytes[i]), true];
            i++;
        }
    }
}

/* quote: also escape this character, for text between two of them. */
export function escaped(value, quote) {
    let out = '';

    for (const [text] of pieces(value, () => false)) out += text === quote ? `\\${quote}` : text;
    return out;
}

/* The inverse of escaped(). Returns null if a backslash begins no escape. */
export function unescaped(text) {
    const bytes = [];

    for (const [piece] of text.matchAll(/\\x[0-9a-fA-F]{2}|\\[^]?|[^\\]+/g)) {
        const char = piece[0] === '\\' ? Object.keys(SHORT).find((c) => SHORT[c] === piece) : piece;

        if (char !== undefined) for (const byte of encoder.encode(char)) bytes.push(byte);
        else if (piece.length === 4) bytes.push(parseInt(piece.slice(2), 16));
        else return null;
    }
    return text_of(Uint8Array.from(bytes));
}

const CHARS_SHOWN = 300;

/* Tells long texts apart of which only the beginning is shown (FNV-1a). */
function mark_of(bytes) {
    let hash = 0x811c9dc5;

    for (const byte of bytes) hash = Math.imul(hash ^ byte, 0x01000193);
    return (hash >>> 0).toString(16).padStart(8, '0');
}

/* A key, a value, a name: as an element. chars: how many of it at most; lines: as it was written, with its lines, tabs
 * and backslashes; is_name: it must not look like another one. */
export function shown(value, { chars = CHARS_SHOWN, lines = false, is_name = false } = {}) {
    const element = h('bdi', { class: lines ? 'text lines' : 'text' });
    const length = typeof value === 'string' && !lines ? [...value].length : null;
    const is_quotes = value === '""'; /* which stands for the empty text */
    let run = '',
        is_escape = false,
        n = 0,
        is_cut = false;

    function end_run() {
        if (run) element.append(is_escape ? h('span', { class: 'escape' }, run) : run);
        run = '';
    }
    for (const [text, is_told] of pieces(value, (char) => lines && '\n\t\\'.includes(char))) {
        /* A blank at either end would not be seen. */
        const is_end = !lines && text === ' ' && (n === 0 || n + 1 === length);
        const is_marked = is_told || is_end || is_quotes;

        if (n++ === chars) {
            is_cut = true;
            break;
        }
        if (is_marked !== is_escape) {
            end_run();
            is_escape = is_marked;
        }
        run += is_end ? '\\x20' : is_quotes ? '\\"' : text;
    }
    end_run();
    if (is_cut) {
        const bytes = bytes_of(value);

        element.append(h('span', { class: 'note' }, `… ${size(bytes.length)}${is_name ? `, ${mark_of(bytes)}` : ''}`));
    } else if (n === 0) element.append(h('span', { class: 'note' }, '""'));
    return element;
}

/* ---- numbers ---------------------------------------------------------------------------------------------------- */

const whole = new Intl.NumberFormat('en', { maximumFractionDigits: 0 });

export const count = (n) => (n === null || n === undefined || Number.isNaN(n) ? '–' : whole.format(n));
export const plural = (n, noun, nouns = `${noun}s`) => `${count(n)} ${n === 1 ? noun : nouns}`;

function with_unit(n, units, step) {
    let i = 0;

    while (i < units.length - 1 && Math.abs(n) >= step) {
        n /= step;
        i++;
    }
    return `${Number(n.toPrecision(n >= 100 ? 4 : 3)).toString()} ${units[i]}`;
}

export const size = (bytes) =>
    Number.isFinite(bytes) ? with_unit(bytes, ['B', 'kB', 'MB', 'GB', 'TB', 'PB'], 1000) : '–';

/* A rate, or a number of which the first digits matter. */
export const rough = (n) =>
    !Number.isFinite(n)
        ? '–'
        : n < 1000
          ? String(Number(n.toPrecision(3)))
          : n < 10000
            ? count(n)
            : with_unit(n, ['', 'k', 'M', 'G'], 1000);

/* A latency, in one unit so that it fits an axis. */
export const microseconds = (us) => (Number.isFinite(us) ? with_unit(us, ['µs', 'ms', 's'], 1000) : '–');

/* Of milliseconds: the two largest units. */
export function duration(ms) {
    const seconds = ms / 1000;

    if (!Number.isFinite(ms)) return '–';
    if (seconds < 1) return `${Math.round(ms)} ms`;
    if (seconds < 10) return `${Number(seconds.toFixed(1))} s`;
    if (seconds < 60) return `${Math.round(seconds)} s`;
    if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${Math.floor(seconds % 60)} s`;
    if (seconds < 86400) return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds / 60) % 60)} min`;
    return `${plural(Math.floor(seconds / 86400), 'day')} ${Math.floor((seconds / 3600) % 24)} h`;
}

const two = (n) => String(n).padStart(2, '0');

/* Of the day, in the time zone of who looks. */
export function clock(ms, has_seconds = true) {
    const at = new Date(ms);

    return `${two(at.getHours())}:${two(at.getMinutes())}${has_seconds ? `:${two(at.getSeconds())}` : ''}`;
}

export function moment(ms) {
    const at = new Date(ms);
    const day = `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;

    return at.toDateString() === new Date().toDateString() ? clock(ms) : `${day} ${clock(ms)}`;
}
