/* The form that changes a part of a key. It reads the key's version and the part again, compares the part with what the
 * user saw, and writes on the condition that the version is still the same. A concurrent change of that part is
 * therefore never overwritten, and a change of another part is no obstacle. */
import { h, single_click } from './dom.js';
import { cut_of, error_of, number } from './reply.js';
import { permitted, read, run } from './server.js';
import { bytes_of, escaped, text_of, unescaped } from './text.js';

const ATTEMPTS = 20;

/* Compares and writes in one step, for keys that change faster than the page can confirm a version. Arguments: the
 * number of reads; each read with the Lua type and the value that it must return; the commands. The reply has the form
 * of HF.TXN's. */
const GUARDED_WRITE = `local at = 2
local function call()
  local n = tonumber(ARGV[at])
  at = at + n + 1
  return redis.call(unpack(ARGV, at - n, at - 1))
end
for _ = 1, tonumber(ARGV[1]) do
  local found = call()
  local kind, value = ARGV[at], ARGV[at + 1]
  at = at + 2
  if type(found) ~= kind or (found and found ~= (kind == 'number' and tonumber(value) or value)) then return {0, {}} end
end
while ARGV[at] do call() end
return {1, {}}`;

/* Invalid input, or a change that was certainly not made. */
export class NotSaved extends Error {}

class Conflict extends NotSaved {
    constructor(current) {
        super('Another client has changed it.');
        this.current = current;
    }
}

class MaybeSaved extends Error {}

export const is_same = (a, b) => JSON.stringify(a) === JSON.stringify(b);

function check(replies) {
    const error = replies.map(error_of).find(Boolean);

    if (error) throw new NotSaved(error.startsWith('NOPERM') ? `You lack the permission: ${error}` : error);
}

function transaction(key, version, commands) {
    const words = commands.flatMap((command) => [command.length, ...command]);

    return ['HF.TXN', 'IF', 1, 'VERSION', key, '=', version, 'THEN', commands.length, ...words];
}

function in_lua(reply) {
    if (reply === null) return ['boolean', ''];
    return typeof reply === 'number' ? ['number', reply] : ['string', reply.double ?? reply];
}

/* guards: [read, its reply]. */
function guarded_write(key, guards, commands) {
    const counted = (command) => [command.length, ...command];
    const words = guards.flatMap(([command, reply]) => [...counted(command), ...in_lua(reply)]);

    return ['EVAL', GUARDED_WRITE, 1, key, guards.length, ...words, ...commands.flatMap(counted)];
}

const reads = (key, { probe, vacant }) => [['HF.GETV', key], probe ?? ['EXISTS', key], ...(vacant ? [vacant] : [])];

/* All commands that saving a change can send, with examples for its inputs. */
export function commands_of(key, change) {
    const plan = change.plan('1', '1');

    return [...reads(key, plan), transaction(key, 1, plan.commands)];
}

/* Returns false if the condition of the command was false. */
async function write(database, command) {
    const [, reply] = await run([['SELECT', database], command]).catch((failure) => {
        throw failure.why === 'login' ? failure : new MaybeSaved(failure.message);
    });

    if (/^UNKNOWN\b/.test(error_of(reply) ?? '')) throw new MaybeSaved(error_of(reply));
    check([reply]);
    check(reply[1]);
    return number(reply[0]) === 1;
}

/* probe: a read that must still return `seen`. vacant: a read that must return null or 0. is_once: the commands are not
 * idempotent, so they are sent only once. */
async function save(database, key, seen, { probe, vacant, commands, is_once }) {
    for (let attempt = 0; attempt < (is_once ? 1 : ATTEMPTS); attempt++) {
        const asked = reads(key, { probe, vacant });
        const replies = await read(database, asked);
        const [stored, current, occupant] = replies;

        check(replies);
        if (stored[1] === 0) throw new NotSaved('The key no longer exists.');
        if (probe && !is_same(current, seen)) throw new Conflict(current);
        if (occupant) throw new NotSaved('It exists already.');
        if (await write(database, transaction(key, stored[1].integer ?? stored[1], commands))) return;
        if (is_once || cut_of(current) || current?.integer) continue;
        const guards = asked.map((command, i) => (i === 0 ? [['EXISTS', key], 1] : [command, replies[i]]));
        const script = guarded_write(key, guards, commands);

        if ((await permitted({ script: [script] })).has('script') && (await write(database, script))) return;
    }
    throw new NotSaved('Another client changed the key at the same moment. Try again.');
}

/* ---- inputs: {element, value()} ---------------------------------------------------------------------------------- */

const VERBATIM = { autocapitalize: 'none', autocomplete: 'off', spellcheck: 'false' };

const with_escapes = (value) => escaped(value).replace(/\\[^]/g, (escape) => (escape === '\\n' ? '\n' : escape));
/* A text area would hide or alter anything else; it turns CR LF into LF, for one. */
const is_plain = (value) => !/\\[rx]/.test(escaped(value).replaceAll('\\\\', ''));

/* For any bytes. */
export function bytes_input(label, initial = '') {
    const area = h('textarea', VERBATIM);
    const box = h('input', { type: 'checkbox', checked: !is_plain(initial), onchange: convert });

    function convert() {
        const text = box.checked ? area.value : unescaped(area.value);

        if (box.checked) area.value = with_escapes(text);
        else if (text !== null && is_plain(text)) area.value = text;
        else {
            box.checked = true;
            area.setCustomValidity('This value can only be written with escapes.');
            area.reportValidity();
            area.setCustomValidity('');
        }
    }

    area.value = box.checked ? with_escapes(initial) : initial;
    area.rows = Math.min(16, area.value.split('\n').length + Math.ceil(area.value.length / 80) + 1);
    return {
        element: [
            h('label', null, label, area),
            h('label', { class: 'check' }, box, 'Escapes: \\r, \\t, \\xff, \\\\'),
        ],
        value() {
            const text = box.checked ? unescaped(area.value) : text_of(bytes_of(area.value));

            if (text === null) throw new NotSaved('A backslash must begin one of \\n, \\r, \\t, \\\\ and \\xHH.');
            return text;
        },
    };
}

/* For one line, such as a number. */
export function line_input(label, initial = '') {
    const input = h('input', { ...VERBATIM, value: initial });

    return { element: h('label', null, label, input), value: () => input.value.trim() };
}

/* ---- the form ---------------------------------------------------------------------------------------------------- */

/* view: {element, database, key, reload(message, opener)}. opener: the button that gets the focus back.
 * place(form) inserts the form, and returns a function that removes it. change:
 *   inputs, note   what the form shows
 *   verb           the text of its button
 *   seen           the part as the user saw it
 *   plan(...)      takes the values of the inputs, and returns the last argument of save()
 *   show(current)  if present, a conflict shows the current value and offers to overwrite it
 *   conflict       if present, the text for a conflict */
export function edit(view, opener, place, change) {
    const { inputs = [], note, verb = 'Save', plan, show } = change;
    const others = [...view.element.querySelectorAll('button:enabled')];
    const outcome = h('div', { role: 'alert' });
    const submit = h('button', { onclick: single_click(() => send(change.seen)) }, verb);
    const cancel = h('button', { type: 'button', onclick: close }, 'Cancel');
    const form = h(
        'form',
        { class: 'editor', onsubmit: (event) => event.preventDefault(), onkeydown: press },
        inputs.map((input) => input.element),
        note && h('p', { class: 'note' }, note),
        outcome,
        h('div', { class: 'bar' }, submit, cancel),
    );
    const remove = place(form);
    let is_busy = false,
        is_outdated = false;

    function close() {
        if (is_busy) return;
        remove();
        for (const button of others) button.disabled = false;
        opener.focus();
        if (is_outdated) view.reload('', opener);
    }

    function press(event) {
        if (event.key === 'Escape') close();
        else if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) send(change.seen);
    }

    function report(failure) {
        if (failure instanceof MaybeSaved) {
            const text = 'The change may or may not have been saved. Reload the key before you repeat it.';

            outcome.replaceChildren(h('p', { class: 'warn' }, text), h('p', { class: 'note' }, failure.message));
            submit.hidden = is_outdated = true;
            cancel.textContent = 'Reload';
            cancel.focus();
            return;
        }
        if (!(failure instanceof NotSaved) && !failure.why) throw failure;
        const reason =
            (failure instanceof Conflict && change.conflict) || failure.message.replace(' Trying again…', '');

        outcome.replaceChildren(h('p', { class: 'bad' }, `Not saved. ${reason}`));
        if (!(failure instanceof Conflict)) return;
        is_outdated = true;
        if (!show || failure.current === null) return;
        const { current } = failure;

        /* A button of its own, so that a repeated Save or Ctrl+Enter does not answer the question. */
        outcome.append(
            h('div', { class: 'value', tabindex: 0 }, h('span', { class: 'note' }, 'Now: '), show(current)),
            h('button', { type: 'button', onclick: single_click(() => send(current)) }, 'Overwrite'),
        );
    }

    async function send(seen) {
        if (is_busy || submit.hidden) return;
        is_busy = true;
        outcome.replaceChildren(h('p', { class: 'note' }, 'Saving…'));
        try {
            await save(view.database, view.key, seen, plan(...inputs.map((input) => input.value())));
            await view.reload('Saved.', opener);
        } catch (failure) {
            report(failure);
        } finally {
            is_busy = false;
        }
    }

    for (const button of others) button.disabled = true;
    (form.querySelector('textarea, input') ?? cancel).focus();
}
