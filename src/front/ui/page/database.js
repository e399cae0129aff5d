/* The choice of an SQL database, which the address of a view contains. */
import { h, show } from './dom.js';
import { show_current } from './refusal.js';
import { fields } from './reply.js';
import { permitted, run, tenant } from './server.js';

export const DEFAULT = 'default';
const SUGGESTIONS_MAX = 50;

export const in_database = (name, command, ...words) => [
    command,
    ...(name === DEFAULT ? [] : ['DATABASE', name]),
    ...words,
];
export const query_of = (name) => new URLSearchParams(name === DEFAULT ? {} : { database: name });
export const database_of = (query) => query.get('database') || DEFAULT;

/* There can be too many databases for a list, and a user may lack the permission to list them. The name is therefore
 * typed, and the first names that begin with it are suggested. */
async function suggest(input, suggestions) {
    const typed = input.value;
    const pattern = `${typed.trim().replace(/[^\w.-]/g, '\\$&')}*`;
    const list = ['SQL.DATABASE', 'LIST', 'MATCH', pattern, 'COUNT', SUGGESTIONS_MAX];

    try {
        const [reply] = (await permitted({ list: [list] })).has('list') ? await run([list]) : [];
        const found = Array.isArray(reply) ? reply[1].map((each) => fields(each).name) : [];

        if (typed === input.value) suggestions.replaceChildren(...found.map((value) => h('option', { value })));
    } catch (failure) {
        if (!failure.why) throw failure;
    }
}

/* Returns the form of a view, and a function that shows a name in it. on_choice receives the name that is entered. */
export function build_selector(view, on_choice) {
    const suggestions = h('datalist', { id: `${view}-databases` });
    const input = h('input', {
        id: `${view}-database`,
        list: `${view}-databases`,
        placeholder: DEFAULT,
        autocapitalize: 'none',
        autocomplete: 'off',
        spellcheck: 'false',
        onfocus: () => suggest(input, suggestions),
        oninput: () => suggest(input, suggestions),
        onchange: choose,
    });

    function choose(event) {
        event.preventDefault();
        on_choice(input.value.trim() || DEFAULT);
    }
    return {
        form: h(
            'form',
            { class: 'bar', onsubmit: choose, hidden: tenant !== null },
            h('label', null, 'Database', input),
            suggestions,
        ),
        put(name) {
            input.value = name === DEFAULT ? '' : name;
        },
    };
}

/* Returns a view of the database that its address selects. contents(query, form) resolves to its children, and may hide
 * or show the form of the selector. */
export function view_of_database({ name, title, contents, hides_selector = false }) {
    let query = new URLSearchParams();
    let selector, parent;

    return {
        name,
        title,
        every_ms: 5000,

        build(section) {
            selector = build_selector(name, (chosen) => {
                if (chosen !== database_of(query)) location.hash = `#/${name}?${query_of(chosen)}`;
            });
            selector.form.hidden ||= hides_selector;
            parent = h('div', { class: 'load' });
            section.append(selector.form, parent);
        },

        open(wanted) {
            query = wanted;
            selector.put(database_of(query));
            show(parent);
        },

        refresh() {
            const asked = query;

            return show_current(parent, contents(asked, selector.form), () => asked === query);
        },
    };
}
