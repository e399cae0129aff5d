/* Says what a user may not see, and leaves the rest of a view as it is. */
import { h, show } from './dom.js';
import { error_of } from './reply.js';

function explained(error) {
    if (error.startsWith('NOPERM')) return `You lack the permission to see this: ${error}`;
    return error.startsWith('NOLEADER') ? 'Some of this data is unavailable, because its shard has no leader.' : error;
}

/* replies: those that are errors are told, each one once. */
export function refusals(replies) {
    const errors = [...new Set(replies.map(error_of).filter(Boolean).map(explained))];

    return (
        errors.length > 0 &&
        h(
            'div',
            { class: 'refusals', 'data-key': 'refusals' },
            errors.map((error) => h('p', { class: 'warn' }, error)),
        )
    );
}

/* Returns the children that present these replies, and their errors. Without any answer there are only the errors,
 * because an empty table would state that nothing exists. */
export const answered = (replies, children) => [!replies.every(error_of) && children, refusals(replies)];

/* Shows the promised children if they are still wanted. A failure replaces the former ones, which may be outdated. */
export async function show_current(parent, promise, is_wanted) {
    try {
        const children = await promise;

        if (is_wanted()) show(parent, children);
    } catch (failure) {
        if (failure.why && is_wanted()) show(parent, refusals([{ error: failure.message }]));
        throw failure;
    }
}
