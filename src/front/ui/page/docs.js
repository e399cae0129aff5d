/* Names, syntax and summaries of commands, from COMMAND DOCS of the server, for the console. */
import { error_of, fields, pairs } from './reply.js';
import { run } from './server.js';

let commands = null; /* name in capitals, with that of a subcommand behind a blank → {syntax, summary} */

function syntax_of(arg) {
    const of = fields(arg);
    const flags = of.flags ?? [];
    const inner = (of.arguments ?? []).map(syntax_of);
    let text =
        of.type === 'oneof'
            ? inner.join(' | ')
            : of.type === 'block'
              ? inner.join(' ')
              : of.type === 'pure-token'
                ? of.token
                : (of.display_text ?? of.name);

    if (of.token && of.type !== 'pure-token') text = `${of.token} ${text}`;
    if (flags.includes('optional')) text = `[${text}]`;
    else if (of.type === 'oneof') text = `(${text})`;
    return flags.includes('multiple') ? `${text} …` : text;
}

function add(name, reply) {
    const of = fields(reply);
    const subcommands = pairs(of.subcommands ?? []);

    for (const [sub, docs] of subcommands) add(`${name} ${sub.split('|').pop().toUpperCase()}`, docs);
    if (subcommands.length === 0 || of.arguments)
        commands.set(name, { syntax: (of.arguments ?? []).map(syntax_of).join(' '), summary: of.summary ?? '' });
}

export async function load_docs() {
    if (commands) return;
    const [reply] = await run([['COMMAND', 'DOCS']]);

    if (error_of(reply)) return; /* the console works without */
    commands = new Map();
    for (const [name, docs] of pairs(reply)) add(name.toUpperCase(), docs);
}

/* The names that begin like this line does. */
export function completions(line) {
    const start = line.trimStart().replace(/\s+/g, ' ').toUpperCase();

    return start && commands ? [...commands.keys()].filter((name) => name.startsWith(start)).sort() : [];
}

/* {name, syntax, summary} of the command in a line, or null. */
export function docs_of(line) {
    const [first = '', second = ''] = line.trim().toUpperCase().split(/\s+/);
    const name = [`${first} ${second}`, first].find((n) => commands?.has(n));

    return name ? { name, ...commands.get(name) } : null;
}
