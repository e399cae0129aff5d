/* Says what a user may not see, and leaves the rest of a view as it is. */
import { h } from './dom.js';
import { error_of } from './reply.js';

/* replies: those that are errors are told, each one once. */
export function refusals(replies) {
    const errors = [...new Set(replies.map(error_of).filter(Boolean))];

    return (
        errors.length > 0 &&
        h(
            'div',
            { class: 'refusals', 'data-key': 'refusals' },
            errors.map((error) =>
                h(
                    'p',
                    { class: 'warn' },
                    error.startsWith('NOPERM') ? `You lack the permission to see this: ${error}` : error,
                ),
            ),
        )
    );
}
