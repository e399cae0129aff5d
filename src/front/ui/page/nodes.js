/* The problems and figures in the INFO of nodes. `infos` maps the ids of one shard's members to their INFO, and a
 * problem is [class, text]. */
import { count, duration, plural, size } from './text.js';

/* docs/operate/monitoring.md gives the same limits for alerts. */
const CLOCK_AHEAD_MAX_MS = 1000;
/* What is measured over a network is not more exact. */
const CLOCK_EXACT_MS = 50;
const LAG_MAX = 10000;
/* A resolved fault is listed for so long. The count of repairs remains in the table. */
const RESOLVED_SHOWN_MS = 7 * 86400000;

/* Entries behind what the cluster is known to have committed. */
function lag_of(told, infos) {
    const committed = Math.max(...[...infos.values()].map((i) => Number(i.raft_commit_index)));

    return Math.max(0, committed - Number(told.raft_applied_index));
}

function clock_text(told) {
    const ahead = Number(told.clock_ahead_ms);

    return Math.abs(ahead) < CLOCK_EXACT_MS
        ? 'in sync'
        : `${duration(Math.abs(ahead))} ${ahead > 0 ? 'ahead' : 'behind'}`;
}

function data_text(info) {
    const repairs = Number(info.integrity_state_repairs) + Number(info.integrity_rejoins);

    return `${info.integrity_status ?? '–'}${repairs ? `, ${plural(repairs, 'repair')}` : ''}`;
}

export function node_problems(name, told, infos) {
    const found = [];

    if (told.raft_problem) found.push(['bad', `${name}: ${told.raft_problem}`]);
    if (told.raft_warning) found.push(['warn', `${name}: ${told.raft_warning}`]);
    if (told.raft_drill) found.push(['warn', `${name} is a copy in a drill`]);
    for (let i = 0; told[`raft_refusal${i}`]; i++) found.push(['warn', `${name}: ${told[`raft_refusal${i}`]}`]);
    if (told.archive_node_error) found.push(['warn', `${name} cannot use the archive: ${told.archive_node_error}`]);
    const resolved = new Date(told.integrity_last_resolved_time * 1000);

    if (Date.now() - resolved.getTime() < RESOLVED_SHOWN_MS)
        found.push(['warn', `${name}, resolved at ${resolved.toLocaleString()}: ${told.integrity_last_summary}`]);
    if (Math.abs(told.clock_ahead_ms) > CLOCK_AHEAD_MAX_MS)
        found.push(['warn', `${name}: its clock is ${clock_text(told)}.`]);
    if (lag_of(told, infos) > LAG_MAX)
        found.push(['warn', `${name} is ${plural(lag_of(told, infos), 'entry', 'entries')} behind.`]);
    return found;
}

/* `infos` has the INFO of any nodes. Those of the previous release do not report a hold at their own level. */
export function upgrade_problems(infos) {
    const held = infos.find((info) => info.upgrade_held === '1');

    if (!held) return [];
    const newest = Math.max(...infos.map((info) => Number(info.feature_level_supported ?? 0)));
    const text = infos.some((info) => Number(info.feature_level) > Number(held.feature_level))
        ? 'The upgrade is finalized on only some nodes. If that remains so, run holdfast upgrade finalize again.'
        : `The upgrade is held at feature level ${held.feature_level}, so nodes can return to the previous release. ` +
          `To enable level ${newest}, upgrade all nodes and run holdfast upgrade finalize.`;

    return [['warn', text]];
}

export function leader_problems(leading) {
    const found = [];

    if (leading?.critical_zone)
        found.push(['warn', `The loss of zone ${leading.critical_zone} would leave the voters without a majority.`]);
    if (leading?.leader_zones_note)
        found.push(['warn', `The leader is not in the first of leader-zones: ${leading.leader_zones_note}.`]);
    if (leading?.archive_warning)
        found.push([leading.archive_diverged === '1' ? 'bad' : 'warn', `Archive: ${leading.archive_warning}`]);
    return found;
}

/* For a table whose rows are ids. */
export function info_columns(infos) {
    const of_info = (format) => (id) => (infos.has(id) ? format(infos.get(id)) : '–');

    return [
        { title: 'Data', cell: of_info(data_text) },
        { title: 'Lag (entries)', class: 'number', cell: of_info((i) => count(lag_of(i, infos))) },
        { title: 'Disk free', class: 'number', cell: of_info((i) => size(Number(i.disk_free_bytes))) },
        { title: 'Journal', class: 'number', cell: of_info((i) => size(Number(i.journal_bytes))) },
        { title: 'Clock', class: 'number', cell: of_info(clock_text) },
        { title: 'Clients', class: 'number', cell: of_info((i) => count(Number(i.connected_clients))) },
        { title: 'Memory', class: 'number', cell: of_info((i) => size(Number(i.used_memory_rss))) },
        { title: 'Uptime', class: 'number', cell: of_info((i) => duration(i.uptime_in_seconds * 1000)) },
    ];
}
