/* The language of redis-cli: splits a line into the arguments of a command, and writes replies. */
import { cut_of, error_of, is_text, map_of, text_in } from './reply.js';
import { escaped, text_of } from './text.js';

/* Replies that are no data, as a rule. */
const STATUSES = new Set(['OK', 'PONG', 'QUEUED']);
const ESCAPES = { n: 10, r: 13, t: 9, b: 8, a: 7 };

/* Arguments are separated by blanks. "..." takes escapes such as \n and \xff, '...' only \'. Returns the arguments as
 * texts for /ui/run, or null when a quote does not end or something follows it at once. */
export function split(line) {
    const encoder = new TextEncoder();
    const words = [];
    let i = 0;

    for (;;) {
        const bytes = [];

        while (/\s/.test(line[i] ?? '')) i++;
        if (i >= line.length) return words;
        while (i < line.length && !/\s/.test(line[i])) {
            const quote = line[i] === '"' || line[i] === "'" ? line[i] : null;

            if (!quote) {
                const char = String.fromCodePoint(line.codePointAt(i));

                bytes.push(...encoder.encode(char));
                i += char.length;
                continue;
            }
            for (i++; line[i] !== quote;) {
                const hex = quote === '"' && /^\\x([0-9a-f]{2})/i.exec(line.slice(i, i + 4));

                if (i >= line.length) return null;
                if (hex) {
                    bytes.push(parseInt(hex[1], 16));
                    i += 4;
                } else if (line[i] === '\\' && i + 1 < line.length && (quote === '"' || line[i + 1] === "'")) {
                    const char = String.fromCodePoint(line.codePointAt(i + 1));

                    bytes.push(...(ESCAPES[char] && quote === '"' ? [ESCAPES[char]] : encoder.encode(char)));
                    i += 1 + char.length;
                } else {
                    const char = String.fromCodePoint(line.codePointAt(i));

                    bytes.push(...encoder.encode(char));
                    i += char.length;
                }
            }
            i++;
            if (i < line.length && !/\s/.test(line[i])) return null;
        }
        words.push(text_of(Uint8Array.from(bytes)));
    }
}

export const quoted = (text) => `"${escaped(text, '"')}"`;

/* A text as one argument of a line. */
export const word = (text) => (typeof text === 'string' && /^[\w:.,/@+*{}-]+$/.test(text) ? text : quoted(text));

function numbered(items, sign, indent, write) {
    const lines = items.map((item, i) => {
        const lead = `${String(i + 1).padStart(String(items.length).length)}${sign} `;

        return `${i ? indent : ''}${lead}${write(item, indent + ' '.repeat(lead.length))}`;
    });

    return lines.join('\n');
}

/* A reply as lines of text, with the numbers and indents of redis-cli. */
export function written(reply, indent = '') {
    const cut = cut_of(reply);
    const map = map_of(reply);

    if (reply === null || reply === undefined) return '(nil)';
    if (error_of(reply)) return `(error) ${escaped(error_of(reply))}`;
    if (cut) return `${quoted(text_in(reply))}… (${cut.bytes} bytes)`;
    if (is_text(reply)) return STATUSES.has(reply) ? reply : quoted(reply);
    if (typeof reply === 'boolean') return `(${reply})`;
    if (typeof reply === 'number' || 'integer' in reply) return `(integer) ${reply.integer ?? reply}`;
    if ('double' in reply) return `(double) ${reply.double}`;
    if (map && map.length > 0)
        return numbered(map, '#', indent, ([name, value], inner) => `${written(name)} => ${written(value, inner)}`);
    if (map) return '(empty map)';
    return reply.length === 0 ? '(empty array)' : numbered(reply, ')', indent, written);
}
