/* A console like redis-cli, on a connection of its own: SELECT, MULTI and the like last. */
import { completions, docs_of, load_docs } from './docs.js';
import { h, show } from './dom.js';
import { error_of } from './reply.js';
import { keep, kept, may_have_secret, run, tenant, who } from './server.js';
import { bytes_of, duration, shown, size } from './text.js';
import { split, written } from './words.js';

const HISTORY_MAX = 200,
    ANSWERS_MAX = 200;
/* An answer of more is cut: the page would stall. */
const CHARS_MAX = 200000;
/* Their replies are texts of several lines, for people. */
const WRITTEN_OUT = /^\s*(info|lolwut|(client|cluster)\s+(list|info|nodes))\b/i;

/* The history: {text, is_checked}. Only lines in which the node has found no secret are stored. */
const lines = (kept('console') ?? []).map((text) => ({ text, is_checked: true }));
let at = lines.length; /* the line of the history that is shown; its length: a new one */
let draft = '';
let database = 0,
    is_in_transaction = false;
let matches = [],
    match = 0,
    completed = null; /* of Tab: names, the one that is shown, and the line with it */
let running = Promise.resolve();
let parts;

/* The input can be recalled at once. It is removed again unless the node reports that it has no secret. */
async function remember(text, commands) {
    const line = { text, is_checked: false };
    const is_repeated = text === lines.at(-1)?.text;

    if (!is_repeated) lines.push(line);
    lines.splice(0, lines.length - HISTORY_MAX);
    at = lines.length;
    if (is_repeated) return;
    const words = commands.map((command) => split(command) ?? command.replace(/["']/g, '').split(/\s+/));

    line.is_checked = !(await may_have_secret(words));
    const i = lines.indexOf(line);

    if (!line.is_checked && i >= 0) {
        lines.splice(i, 1);
        if (at > i) at--;
    }
    keep(
        'console',
        lines.filter((l) => l.is_checked).map((l) => l.text),
    );
}

function show_prompt() {
    const user = `${who() ?? ''}${tenant === null ? '' : `@${tenant}`}`;

    parts.prompt.textContent = `${user} db${database}${is_in_transaction ? ' (in a transaction)' : ''}>`;
}

function show_hint() {
    const line = parts.input.value;
    const docs = docs_of(line);
    const names = completions(line).slice(0, 8);

    parts.input.rows = Math.min(8, line.split('\n').length);
    show(
        parts.hint,
        docs
            ? [h('code', null, `${docs.name} ${docs.syntax}`), ' ', docs.summary]
            : names.length > 0
              ? `Tab completes: ${names.join(', ')}`
              : 'Enter runs the input, Shift+Enter adds a line, Tab completes a command, ↑ and ↓ recall earlier input.',
    );
}

function put(text) {
    parts.input.value = text;
    parts.input.setSelectionRange(text.length, text.length);
    show_hint();
}

/* What a command changes in the connection, as far as the prompt tells of it. */
function follow(args, reply) {
    const name = String(args[0]).toUpperCase();

    if (error_of(reply)) return;
    if (name === 'SELECT') database = Number(args[1]);
    if (name === 'RESET') database = 0;
    if (['MULTI', 'EXEC', 'DISCARD', 'RESET'].includes(name)) is_in_transaction = name === 'MULTI';
}

function answer_of(line, reply) {
    const text =
        WRITTEN_OUT.test(line) && typeof reply === 'string'
            ? shown(reply.replaceAll('\r\n', '\n'), { chars: CHARS_MAX, lines: true })
            : written(reply);

    return typeof text !== 'string' || text.length <= CHARS_MAX
        ? text
        : `${text.slice(0, CHARS_MAX)}\n… ${size(bytes_of(text).length)} in all`;
}

async function run_line(line) {
    const answer = h('pre', { class: 'answer' }, '…');
    const args = split(line);
    const began = performance.now();

    parts.log.append(
        h(
            'div',
            { class: 'asked' },
            h('span', { class: 'prompt' }, parts.prompt.textContent),
            ' ',
            shown(line, { chars: 2000, lines: true }),
        ),
        answer,
    );
    while (parts.log.childElementCount > 2 * ANSWERS_MAX) parts.log.firstElementChild.remove();
    answer.scrollIntoView({ block: 'nearest' });
    if (args === null) {
        answer.textContent = 'A quote does not end, or something follows it without a blank. Nothing was sent.';
        answer.classList.add('bad');
        return;
    }
    try {
        const [reply] = await run([args], { connection: 'console', patience_ms: 0 });
        const took = performance.now() - began;

        follow(args, reply);
        answer.replaceChildren(answer_of(line, reply));
        answer.classList.toggle('bad', Boolean(error_of(reply)));
        if (took > 1000) answer.append(h('span', { class: 'note' }, ` (${duration(took)})`));
    } catch (failure) {
        if (!failure.why) throw failure;
        answer.classList.add('bad');
        answer.textContent =
            failure.why === 'away'
                ? 'The connection to the node was lost. The command may have been executed: check before you repeat it.'
                : `${failure.message} The command was not executed.`;
    }
    show_prompt();
    answer.scrollIntoView({ block: 'nearest' });
}

/* Lines run one after the other, also when the next one is entered before the answer to the last. */
function enter() {
    const text = parts.input.value;

    if (!text.trim()) return;
    const commands = text
        .split('\n')
        .map((line) => line.trim())
        .filter(Boolean);

    remember(text.trim(), commands);
    put('');
    for (const line of commands) running = running.then(() => run_line(line));
}

function complete(step) {
    if (completed !== parts.input.value) {
        matches = completions(parts.input.value);
        match = step > 0 ? -1 : 0;
    }
    if (matches.length === 0 || (matches.length === 1 && completed === parts.input.value))
        return false; /* Tab goes on to the next element, as everywhere */
    match = (match + step + matches.length) % matches.length;
    put(`${matches[match]} `);
    completed = parts.input.value;
    return true;
}

function recall(step) {
    const next = at + step;

    if (next < 0 || next > lines.length) return;
    if (at === lines.length) draft = parts.input.value;
    at = next;
    put(at === lines.length ? draft : lines[at].text);
}

function on_key(event) {
    const { value, selectionStart } = parts.input;
    const has_line_before = value.slice(0, selectionStart).includes('\n');
    const has_line_behind = value.slice(selectionStart).includes('\n');

    if (event.isComposing || event.ctrlKey || event.altKey || event.metaKey) return;
    if (event.key === 'Enter' && !event.shiftKey) enter();
    else if (event.key === 'ArrowUp' && !has_line_before) recall(-1);
    else if (event.key === 'ArrowDown' && !has_line_behind) recall(1);
    else if (event.key !== 'Tab' || !complete(event.shiftKey ? -1 : 1)) return;
    event.preventDefault();
}

export const console_view = {
    name: 'console',
    title: 'Console',
    every_ms: 10000,

    build(section) {
        parts = {
            log: h('div', { class: 'log', role: 'log', 'aria-label': 'Answers', tabindex: 0 }),
            prompt: h('label', { for: 'console-line', class: 'prompt' }),
            input: h('textarea', {
                id: 'console-line',
                rows: 1,
                autocapitalize: 'none',
                autocomplete: 'off',
                spellcheck: 'false',
                'aria-describedby': 'console-hint',
                onkeydown: on_key,
                oninput: show_hint,
            }),
            hint: h('p', { id: 'console-hint', class: 'note' }),
        };
        section.append(
            parts.log,
            h(
                'div',
                { class: 'entry' },
                parts.prompt,
                parts.input,
                h('button', { type: 'button', onclick: enter }, 'Run'),
            ),
            parts.hint,
        );
        /* A new login is a new connection. */
        addEventListener('holdfast-login', () => {
            database = 0;
            is_in_transaction = false;
            show_prompt();
        });
        show_prompt();
        show_hint();
    },

    /* An address can bring lines with it. They are shown, not run. */
    open(query) {
        if (query.has('lines')) {
            put(query.get('lines'));
            history.replaceState(null, '', '#/console');
            parts.input.focus();
        }
    },

    async refresh() {
        show_prompt();
        await load_docs();
        show_hint();
    },
};
