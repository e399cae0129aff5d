/* A tree of key prefixes. Keys are stored in the order of their hashes, so each open folder scans the database for its
 * prefix, and a partial scan is a uniform sample from which the counts are estimated. Memory does not grow with the
 * number of keys. Names are compared as byte strings: one character for each byte. */
import { h } from './dom.js';
import { link_to_key, take_text } from './link.js';
import { cut_of, error_of, number, text_in } from './reply.js';
import { read } from './server.js';
import { bytes_of, count, duration, plural, shown, size, text_of, unescaped } from './text.js';

/* Keys examined by one SCAN. */
const STEP = 10000;
/* A scan pauses after it has found or examined this many keys, until the user asks for all. It pauses
 * earlier if the search was for the name of a key. */
const FOUND_MAX = 20000,
    EXAMINED_MAX = 2e6,
    EXAMINED_MAX_AFTER_NAME = 1e5;
/* Rows that a folder shows at first, and at most. */
const PAGE = 100,
    ROWS_MAX = 1000;

const bytes_in = (text) =>
    typeof text === 'string' && /^[ -~]*$/.test(text)
        ? text
        : Array.from(bytes_of(text), (byte) => String.fromCharCode(byte)).join('');
const text_from = (name) => text_of(Uint8Array.from(name, (char) => char.charCodeAt(0)));
const literal = (name) => name.replace(/[*?[\]\\]/g, '\\$&');

/* Returns the names that the input can stand for, and its readings in the order in which they are tried: each is a glob
 * pattern and the prefix of all its matches. Brackets and backslashes also occur in names, so input without * and ? is
 * first read as a prefix. */
function parse(input) {
    const typed = bytes_in(input);
    const name = bytes_in(input === '""' ? '' : (unescaped(input) ?? input));
    const names = [...new Set([name, typed])];
    const prefixes = names.map((start) => ({ pattern: `${literal(start)}*`, start }));
    const pattern = typed.replace(/\\(x[0-9a-fA-F]{2}|[^])/g, (escape) =>
        unescaped(escape) === null ? escape : literal(bytes_in(unescaped(escape))),
    );
    const glob = { pattern, start: /^(?:[^*?[\\]|\\[^])*/.exec(pattern)[0].replace(/\\([^])/g, '$1') };
    const readings = /[*?]/.test(input) ? [glob] : input.includes('[') ? [...prefixes, glob] : prefixes;

    return { names: input ? names : [], readings };
}

/* entries: by "0" and the prefix of a subfolder or "1" and the name of a key, so that subfolders sort first. Entries
 * from `bound` on have been dropped; the counts of the others are complete. */
const new_folder = (prefix) => ({
    prefix,
    entries: new Map(),
    bound: null,
    cursor: '0',
    is_complete: false,
    is_busy: false,
    is_wanted: false,
    found: 0,
    examined: 0,
    rows: PAGE,
});

function add(folder, name, is_cut = false) {
    const end = name.slice(folder.prefix.length).search(/[:/]/);
    const id = end < 0 ? `1${name}` : `0${name.slice(0, folder.prefix.length + end + 1)}`;

    folder.found++;
    if (is_cut || (folder.bound !== null && id >= folder.bound)) return;
    if (!folder.entries.has(id)) folder.entries.set(id, { id, count: 0, names: [], folder: null });
    const entry = folder.entries.get(id);

    if (entry.count++ < PAGE) entry.names.push(name);
    if (folder.entries.size < 2 * ROWS_MAX) return;
    const dropped = [...folder.entries.keys()].sort().slice(ROWS_MAX);

    folder.bound = dropped[0];
    for (const each of dropped) folder.entries.delete(each);
}

/* A prefix with only one key is shown as that key. */
const is_folder = (entry) => entry.count > 1;
const place_of = (entry) => (is_folder(entry) ? entry.id : `1${entry.names[0]}`);
const visible = (folder) =>
    [...folder.entries.values()]
        .sort((a, b) => (place_of(a) < place_of(b) ? -1 : 1))
        .slice(0, folder.rows);

let searches = 0;

/* One search. changed() is called whenever rows() or status() would return something new. */
export class Tree {
    constructor(database, input, type, changed) {
        const { names, readings } = parse(input);

        this.database = database;
        this.type = type;
        this.changed = changed;
        this.names = names;
        this.readings = readings;
        this.use(readings[0]);
        this.is_filtered = Boolean(input || type);
        this.exact = []; /* the keys that have the input as their name */
        this.details = new Map();
        this.round = 0; /* details of an earlier one are outdated */
        this.is_outdated = false; /* the number of keys has changed since the scan */
        this.is_renewing = true;
        this.is_due = false;
        this.errors = [];
        this.step = STEP;
        this.total = 0;
        this.is_closed = false;
        this.is_broken = false; /* the first requests failed, so the search must be repeated */
    }

    use({ pattern, start }) {
        this.pattern = pattern;
        this.start = start;
        this.root = new_folder(/^(?:[^]*[:/])?/.exec(start)[0]);
        this.id = searches++; /* in data-key, so that no element keeps a listener of an earlier search */
    }

    async find_exact() {
        await this.describe(this.names);
        this.exact = this.names.filter((name) => !['none', null].includes(this.details.get(name).type));
    }

    /* Scans for each reading until one finds keys. If none does, the first one remains for "Scan all". */
    async scan_readings() {
        let first = null;

        for (const reading of this.readings) {
            if (reading.pattern !== this.pattern) this.use(reading);
            if (!(await this.scan(this.root))) return false;
            if (this.root.found > 0 || !this.root.is_wanted || this.is_closed) return true;
            first ??= { pattern: this.pattern, start: this.start, root: this.root, id: this.id };
        }
        Object.assign(this, first);
        this.changed();
        return true;
    }

    /* Calls found(key) before the scan if the input is the name of a key. */
    async begin(found) {
        this.is_broken = !(await this.attempt(() => this.find_exact()));
        if (this.is_broken || this.is_closed) return;
        if (this.exact.length > 0) found(text_from(this.exact[0]));
        this.is_broken = !(await this.scan_readings()) && this.root.examined === 0;
        this.is_renewing = false;
    }

    *open_folders(folder = this.root) {
        yield folder;
        for (const entry of folder.entries.values()) if (entry.folder) yield* this.open_folders(entry.folder);
    }

    /* Entries keep their identity, because the listeners of their rows refer to them. */
    async rescan(folder) {
        const fresh = { ...new_folder(folder.prefix), rows: folder.rows, is_wanted: true };

        while (fresh.is_wanted && !fresh.is_complete && fresh.found < FOUND_MAX) await this.scan_step(fresh);
        await this.describe_rows(fresh);
        for (const [id, { count: n, names }] of fresh.entries)
            if (folder.entries.has(id))
                fresh.entries.set(id, Object.assign(folder.entries.get(id), { count: n, names }));
        Object.assign(folder, fresh, { rows: folder.rows });
    }

    /* Reads the keys again if their number has changed, or if is_forced. In a database that takes more than one SCAN,
     * it only updates the rows that are shown. */
    async renew(is_forced) {
        this.is_due ||= is_forced;
        if (this.is_renewing || this.root.examined === 0) return;
        if ([...this.open_folders()].some((folder) => folder.is_busy)) return;
        this.is_renewing = true;
        await this.attempt(async () => {
            const may_count = !Number.isNaN(this.total);
            const total = may_count ? number((await read(this.database, [['DBSIZE']]))[0]) : NaN;
            const has_changed = total >= 0 && total !== this.total;
            const has_expired = this.details.values().some((d) => d.round === this.round && d.end_ms < Date.now());

            if (!has_changed && !has_expired && !this.is_due) return;
            this.is_due = false;
            this.round++;
            this.is_outdated = total > STEP && (this.is_outdated || has_changed);
            await this.find_exact();
            for (const folder of this.open_folders())
                await (total <= STEP && !folder.is_busy ? this.rescan(folder) : this.describe_rows(folder));
            if (total >= 0) this.total = total;
        }).finally(() => (this.is_renewing = false));
    }

    async attempt(work) {
        try {
            this.errors = [];
            await work();
            return true;
        } catch (failure) {
            if (!failure.why) throw failure;
            this.errors = [{ error: failure.message }];
            return false;
        } finally {
            this.changed();
        }
    }

    async describe(names) {
        for (let at = 0; at < names.length; at += PAGE) {
            const some = names.slice(at, at + PAGE);
            const replies = await read(
                this.database,
                some.map(text_from).flatMap((key) => [
                    ['TYPE', key],
                    ['PTTL', key],
                    ['MEMORY', 'USAGE', key],
                ]),
            );

            some.forEach((name, i) => {
                const [type, ttl, bytes] = replies.slice(3 * i, 3 * i + 3);

                this.details.set(name, {
                    type: error_of(type) ? null : type,
                    round: this.round,
                    end_ms: number(ttl) >= 0 ? Date.now() + number(ttl) : NaN,
                    bytes: number(bytes),
                });
            });
        }
    }

    describe_rows(folder) {
        const names = visible(folder).flatMap((entry) => (is_folder(entry) ? [] : entry.names));

        return this.describe(names.filter((name) => this.details.get(name)?.round !== this.round));
    }

    /* Reads the details of a key again. */
    update(key) {
        return this.attempt(() => this.describe([bytes_in(key)]));
    }

    async scan_step(folder) {
        const is_narrower = this.pattern === `${literal(this.start)}*` && folder.prefix.length > this.start.length;
        const pattern = text_from(is_narrower ? `${literal(folder.prefix)}*` : this.pattern);
        const { step } = this;
        const [total, reply] = await read(this.database, [
            ['DBSIZE'],
            ['SCAN', folder.cursor, 'COUNT', step, 'MATCH', pattern, ...(this.type ? ['TYPE', this.type] : [])],
        ]);

        if (error_of(reply)) {
            if (/reply is too long/.test(error_of(reply)) && step > 1) this.step = Math.ceil(step / 10);
            else {
                this.errors = [reply];
                folder.is_wanted = false;
            }
            return;
        }
        this.total = number(total);
        folder.examined += step;
        folder.cursor = String(reply[0]);
        folder.is_complete = folder.cursor === '0';
        for (const key of reply[1]) {
            const name = bytes_in(text_in(key));

            if (name.startsWith(folder.prefix) && !this.exact.includes(name)) add(folder, name, cut_of(key) !== null);
        }
    }

    async scan(folder, is_all = false) {
        const limit = this.exact.length > 0 ? EXAMINED_MAX_AFTER_NAME : EXAMINED_MAX;
        const goes_on = () => is_all || (folder.found < FOUND_MAX && folder.examined < limit);

        folder.is_wanted = true;
        if (folder.is_busy) return true;
        folder.is_busy = true;
        this.changed();
        return this.attempt(async () => {
            try {
                while (folder.is_wanted && !this.is_closed && !folder.is_complete && goes_on()) {
                    await this.scan_step(folder);
                    await this.describe_rows(folder);
                    this.changed();
                }
                await this.describe_rows(folder);
            } finally {
                folder.is_busy = false;
            }
        });
    }

    toggle(parent, entry) {
        if (entry.folder) {
            const stop = (folder) => {
                folder.is_wanted = false;
                for (const each of folder.entries.values()) if (each.folder) stop(each.folder);
            };

            stop(entry.folder);
            entry.folder = null;
            this.changed();
            return;
        }
        entry.folder = new_folder(entry.id.slice(1));
        if (entry.names.length === entry.count) {
            /* The scan of the parent has kept all that it found, so this one continues it. */
            const { cursor, examined, is_complete } = parent;

            Object.assign(entry.folder, { cursor, examined, is_complete });
            for (const name of entry.names) add(entry.folder, name);
        }
        this.scan(entry.folder);
    }

    /* ---- elements ---- */

    /* The number of keys of which the scan of this folder has found n. */
    amount(folder, n) {
        if (folder.is_complete) return plural(n, 'key');
        if (n < PAGE || !(folder.examined < this.total)) return `at least ${plural(n, 'key')}`;
        return `about ${plural(Number(((n * this.total) / folder.examined).toPrecision(2)), 'key')}`;
    }

    /* How far the scan of a folder is, and the button that continues or stops it. */
    status(folder = this.root) {
        const found = folder.found + (folder === this.root ? this.exact.length : 0);
        const examined = count(Math.min(folder.examined, this.total || Infinity));
        let text = `Scanned ${examined}${this.total ? ` of ${count(this.total)}` : ''} keys`;

        if (this.is_filtered || folder !== this.root) text += ` and found ${count(found)}`;
        if (folder.is_complete)
            text = `${plural(found, 'key')}${this.is_filtered && this.total ? ` of ${count(this.total)}` : ''}.`;
        else if (folder.examined === 0) text = this.errors.length > 0 ? '' : 'Searching…';
        else text += folder.is_busy ? '…' : '. The list is incomplete.';
        if (this.is_outdated && folder === this.root) text += ' Keys have changed since the scan; Find repeats it.';
        return [
            h('span', { class: 'note', role: folder === this.root ? 'status' : null }, text),
            !folder.is_complete &&
                h(
                    'button',
                    {
                        type: 'button',
                        'data-key': `scan ${this.id}`,
                        onclick: () => (folder.is_busy ? (folder.is_wanted = false) : this.scan(folder, true)),
                    },
                    folder.is_busy ? 'Stop' : 'Scan all',
                ),
        ];
    }

    key_row(name, query) {
        const { type, end_ms, bytes } = this.details.get(name) ?? {};
        const chosen = take_text(query, 'key');
        const facts = [
            type === 'none' ? 'deleted' : type,
            Number.isFinite(bytes) && size(bytes),
            end_ms && (end_ms > Date.now() ? `${duration(end_ms - Date.now())} left` : 'expiry time passed'),
        ];

        return h(
            'li',
            { 'data-key': `1${name}`, class: chosen !== null && bytes_in(chosen) === name ? 'chosen' : null },
            link_to_key(this.database, text_from(name), query),
            h('span', { class: 'note' }, facts.filter(Boolean).join(' · ')),
        );
    }

    folder_row(parent, entry, query) {
        const { folder } = entry;

        return h(
            'li',
            { class: 'folder', 'data-key': `${this.id} ${entry.id}` },
            h(
                'button',
                { type: 'button', 'aria-expanded': String(folder !== null), onclick: () => this.toggle(parent, entry) },
                shown(text_from(entry.id.slice(1)), { chars: 120, is_name: true }),
                h(
                    'span',
                    { class: 'note' },
                    folder?.is_complete ? this.amount(folder, folder.found) : this.amount(parent, entry.count),
                ),
            ),
            folder &&
                h(
                    'ul',
                    null,
                    !folder.is_complete && h('li', { class: 'bar', 'data-key': 'status' }, this.status(folder)),
                    this.rows(query, folder),
                ),
        );
    }

    /* query: that of the address, which the links keep. */
    rows(query, folder = this.root) {
        const entries = visible(folder);
        const hidden = folder.found - entries.reduce((sum, entry) => sum + entry.count, 0);
        const more = () => {
            folder.rows += PAGE;
            this.attempt(() => this.describe_rows(folder));
        };

        return [
            folder === this.root && this.exact.map((name) => this.key_row(name, query)),
            entries.map((entry) =>
                is_folder(entry) ? this.folder_row(folder, entry, query) : this.key_row(entry.names[0], query),
            ),
            hidden > 0 &&
                h(
                    'li',
                    { class: 'bar', 'data-key': `more ${this.id}` },
                    h('span', { class: 'note' }, `${plural(hidden, 'more key')} found.`),
                    folder.rows < Math.min(folder.entries.size, ROWS_MAX)
                        ? h('button', { type: 'button', onclick: more }, 'Show more')
                        : h('span', { class: 'note' }, 'Search for a longer prefix.'),
                ),
        ];
    }
}
