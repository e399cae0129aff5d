/* A console like redis-cli, on a connection of its own: SELECT, MULTI and the like last. The prompt shows
 * only what the node reports, and an input runs only in the state that the prompt has shown. */
import { completions, docs_of, load_docs } from './docs.js';
import { h, show } from './dom.js';
import { error_of } from './reply.js';
import { Failure, keep, kept, look_at_console, may_have_secret, run_in_console, tenant, who } from './server.js';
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
let state = null; /* {database, is_in_multi}, or null if it is not known */
let token = null; /* of the connection that the user expects: it changes only after its loss has been reported */
let n_failures = 0,
    n_waiting = 0;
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

    parts.prompt.textContent = `${user} db${state?.database ?? '?'}${state?.is_in_multi ? ' (in a transaction)' : ''}>`;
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

function answer_of(line, reply) {
    const text =
        WRITTEN_OUT.test(line) && typeof reply === 'string'
            ? shown(reply.replaceAll('\r\n', '\n'), { chars: CHARS_MAX, lines: true })
            : written(reply);

    return typeof text !== 'string' || text.length <= CHARS_MAX
        ? text
        : `${text.slice(0, CHARS_MAX)}\n… ${size(bytes_of(text).length)} in all`;
}

/* Adds a line to the log, and returns the element for its answer. */
function log_line(line) {
    const answer = h('pre', { class: 'answer' }, '…');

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
    return answer;
}

function put_answer(answer, is_bad, ...children) {
    show(answer, children);
    answer.classList.toggle('bad', is_bad);
    show_prompt();
    answer.scrollIntoView({ block: 'nearest' });
}

async function read_state() {
    state = null;
    try {
        const found = await look_at_console();

        state = found.state;
        token ??= found.token;
    } catch (failure) {
        if (!failure.why) throw failure;
    }
    show_prompt();
}

/* A duplicate of this tab has the same connection. */
async function confirm_state() {
    const found = await look_at_console(token);

    token = found.token;
    if (state && JSON.stringify(state) !== JSON.stringify(found.state))
        throw new Failure('refused', 'Another tab has changed the database or the transaction of this connection.');
    state = found.state;
}

/* EXEC has also failed if a watched key has changed, or if one of its commands has failed. */
const has_failed = (line, reply) =>
    Boolean(error_of(reply)) || (/^exec$/i.test(split(line)[0]) && (reply === null || reply.some?.(error_of) === true));

/* Returns whether the command has succeeded. */
async function run_line(line, is_first) {
    const answer = log_line(line);
    const began = performance.now();
    let is_sent = false;

    try {
        if (is_first) await confirm_state();
        is_sent = true;
        const result = await run_in_console(split(line), token);
        const [reply] = result.replies;
        const took = performance.now() - began;
        const time = took > 1000 && h('span', { class: 'note' }, ` (${duration(took)})`);

        state = result.state;
        put_answer(answer, has_failed(line, reply), answer_of(line, reply), time);
        return !has_failed(line, reply);
    } catch (failure) {
        if (!failure.why) throw failure;
        const text =
            failure.why === 'away' && is_sent
                ? 'The connection to the node was lost. The command may have been executed: check before you repeat it.'
                : `${failure.message} The command was not executed.`;

        if (failure.why === 'login') token = null;
        if (failure.why === 'away') state = null;
        else await read_state();
        put_answer(answer, true, text);
        return false;
    }
}

function log_skipped(commands) {
    if (commands.length > 0)
        put_answer(log_line(commands.join('\n')), true, 'Not executed because of the failure above.');
}

/* An input stops at its first failure. If it has begun a transaction that is still open, that is discarded, so that a
 * later EXEC cannot commit a part of it. */
async function run_input(commands) {
    const malformed = commands.find((line) => split(line) === null);
    let has_begun = false;

    if (malformed) {
        const text = 'A quote does not end, or something follows it without a blank. Nothing was sent.';

        n_failures++;
        put_answer(log_line(malformed), true, text);
        return;
    }
    for (const [i, line] of commands.entries()) {
        if (!(await run_line(line, i === 0))) {
            log_skipped(commands.slice(i + 1));
            if (has_begun && state?.is_in_multi) await run_line('DISCARD', false);
            n_failures++;
            return;
        }
        has_begun ||= /^multi$/i.test(split(line)[0]);
    }
}

function in_turn(work) {
    n_waiting++;
    running = running
        .then(work)
        .catch(reportError)
        .finally(() => n_waiting--);
    return running;
}

/* Inputs run in order. A failure also stops those that were entered before it was shown. */
function enter() {
    const text = parts.input.value;
    const n_seen = n_failures;

    if (!text.trim()) return;
    const commands = text
        .split('\n')
        .map((line) => line.trim())
        .filter(Boolean);

    remember(text.trim(), commands);
    put('');
    in_turn(() => (n_seen === n_failures ? run_input(commands) : log_skipped(commands)));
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
        if (n_waiting === 0) await in_turn(read_state);
        await load_docs();
        show_hint();
    },
};
