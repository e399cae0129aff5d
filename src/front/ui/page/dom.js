/* Builds and updates the page. Text becomes text nodes only, whatever it contains: there is no way here to write
 * markup.
 *
 * Views are functions of their data: they build all their elements anew, and show() carries over what differs into
 * those that are there. So nothing jumps, and focus, selection and scrolling stay. A listener stays with the element
 * that was there first: it must not use data of the moment at which it was made. */

const SVG = 'http://www.w3.org/2000/svg';
const SVG_NAMES = new Set(['svg', 'g', 'path', 'line', 'rect', 'text', 'circle']);
const REVEAL_BELOW = 0.7; /* of the height of the screen */

/* children: nodes, text, numbers and arrays of these; null, undefined and booleans are left out. */
function* nodes(children) {
    for (const child of children) {
        if (Array.isArray(child)) yield* nodes(child);
        else if (child instanceof Node) yield child;
        else if (child !== null && child !== undefined && typeof child !== 'boolean')
            yield document.createTextNode(String(child));
    }
}

/* attributes: `onclick` and the like take functions; true is an attribute without a value; null and false are none. */
export function h(name, attributes, ...children) {
    const element = SVG_NAMES.has(name) ? document.createElementNS(SVG, name) : document.createElement(name);

    for (const [key, value] of Object.entries(attributes ?? {})) {
        if (typeof value === 'function') element.addEventListener(key.slice(2), value);
        else if (value !== null && value !== undefined && value !== false)
            element.setAttribute(key, value === true ? '' : value);
    }
    element.append(...nodes(children));
    return element;
}

function is_same_kind(old, fresh) {
    return (
        old.nodeType === fresh.nodeType &&
        old.nodeName === fresh.nodeName &&
        (old.nodeType !== Node.ELEMENT_NODE || old.getAttribute('data-key') === fresh.getAttribute('data-key'))
    );
}

function carry_over(old, fresh) {
    if (old.nodeType === Node.TEXT_NODE) {
        if (old.data !== fresh.data) old.data = fresh.data;
        return;
    }
    for (const name of old.getAttributeNames()) {
        if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const name of fresh.getAttributeNames()) {
        if (old.getAttribute(name) !== fresh.getAttribute(name)) old.setAttribute(name, fresh.getAttribute(name));
    }
    replace_children(old, [...fresh.childNodes]);
}

function key_of(node) {
    return node.nodeType === Node.ELEMENT_NODE ? node.getAttribute('data-key') : null;
}

function replace_children(parent, fresh) {
    const wanted = new Set(fresh.map(key_of));
    const by_key = new Map();
    let at; /* the first of the old ones that has no place yet */

    for (const old of [...parent.childNodes]) {
        if (!wanted.has(key_of(old))) old.remove();
        else if (key_of(old) !== null) by_key.set(key_of(old), old);
    }
    at = parent.firstChild;
    for (const node of fresh) {
        const key = key_of(node);
        const old = key === null ? at : by_key.get(key);

        if (!old || !is_same_kind(old, node)) {
            parent.insertBefore(node, at);
            continue;
        }
        if (old === at) at = at.nextSibling;
        else parent.insertBefore(old, at);
        carry_over(old, node);
    }
    while (at) {
        const next = at.nextSibling;

        at.remove();
        at = next;
    }
}

/* Makes these the children of an element. Elements of the same data-key stay the same ones when their order changes. */
export function show(parent, ...children) {
    const focused = document.activeElement;

    replace_children(parent, [...nodes(children)]);
    if (focused !== document.activeElement && focused?.isConnected) focused.focus({ preventScroll: true });
}

/* Scrolls to the result of a click, unless it begins in the upper part of the screen. */
export function reveal(element) {
    const { top } = element.getBoundingClientRect();

    if (top < 0 || top > innerHeight * REVEAL_BELOW) element.scrollIntoView();
}

/* The listener of a button that writes: the second click of a double click does nothing. */
export const single_click = (act) => (event) => {
    event.preventDefault();
    if (event.detail <= 1) act();
};

/* A table that becomes a list of cards where it does not fit. Its roles are written out, because elements lose them
 * when they are laid out in another way. columns: {title, class, cell(row)}; the first one names the row. */
export function table(caption, columns, rows, key, empty) {
    return h(
        'table',
        { class: 'cards', role: 'table' },
        h('caption', null, caption),
        h(
            'thead',
            { role: 'rowgroup' },
            h(
                'tr',
                { role: 'row' },
                columns.map((c) => h('th', { role: 'columnheader', scope: 'col', class: c.class }, c.title)),
            ),
        ),
        h(
            'tbody',
            { role: 'rowgroup' },
            rows.map((row) =>
                h(
                    'tr',
                    { role: 'row', 'data-key': key(row) },
                    columns.map((c, i) =>
                        h(
                            i ? 'td' : 'th',
                            {
                                role: i ? 'cell' : 'rowheader',
                                scope: i ? null : 'row',
                                class: c.class,
                                'data-title': c.title,
                            },
                            c.cell(row),
                        ),
                    ),
                ),
            ),
            rows.length === 0 &&
                h('tr', { role: 'row', class: 'empty' }, h('td', { role: 'cell', colspan: columns.length }, empty)),
        ),
    );
}
