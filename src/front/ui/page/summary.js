/* The figures at the top of the overview, computed from the INFO of the nodes that respond. */
import { name_of } from './cluster.js';
import { h } from './dom.js';
import { parts } from './reply.js';
import { count, moment, plural, size } from './text.js';

/* Each figure is [value, remark, ...]. */
const UNKNOWN = ['unknown'];

const nodes = (ids) => `${ids.length === 1 ? 'node' : 'nodes'} ${ids.map(name_of).join(', ')}`;
const ids_where = (infos, test) => [...infos].filter(([, info]) => test(info)).map(([id]) => id);
const no_data = (ids) => ids.length > 0 && `no data from ${nodes(ids)}`;

function ago(ms) {
    const minutes = Math.floor((Date.now() - ms) / 60e3);

    if (minutes < 1) return 'just now';
    if (minutes < 60) return `${minutes} min ago`;
    return minutes < 48 * 60 ? `${Math.floor(minutes / 60)} h ago` : `${Math.floor(minutes / (24 * 60))} days ago`;
}

function keys(info) {
    if (!info) return UNKNOWN;
    const databases = Object.keys(info)
        .filter((name) => /^db\d+$/.test(name))
        .map((name) => parts(info[name]));
    const sum = (field) => databases.reduce((n, database) => n + Number(database[field]), 0);

    return [
        count(sum('keys')),
        databases.length > 1 && `in ${plural(databases.length, 'database')}`,
        sum('expires') > 0 && `${count(sum('expires'))} with an expiry`,
    ];
}

function database_size(info) {
    const bytes = Number(info?.store_file_bytes);

    return bytes ? [size(bytes), 'without topic records'] : UNKNOWN;
}

function total(shards, field, format) {
    const missing = shards.filter((shard) => !shard.is_reached).map((shard) => shard.id);

    return [
        format(shards.reduce((sum, shard) => sum + shard[field], 0)),
        `in ${plural(shards.length - missing.length, 'shard')}`,
        missing.length > 0 && `no data from ${missing.length === 1 ? 'shard' : 'shards'} ${missing.join(', ')}`,
    ];
}

function release(infos, silent) {
    const versions = [...new Set([...infos.values()].map((info) => info.holdfast_version))];

    if (versions.length === 0) return UNKNOWN;
    if (versions.length === 1) return [versions[0], no_data(silent) || 'on all nodes'];
    return [
        'mixed',
        ...versions.map((v) => `${v} on ${nodes(ids_where(infos, (info) => info.holdfast_version === v))}`),
        no_data(silent),
    ];
}

/* Only the node that supplied a backup has its time. */
function last_backup(infos, silent, archive) {
    const missing = [...silent, ...ids_where(infos, (info) => info.backup_last_seconds === undefined)];
    const backups = [...infos].map(([id, i]) => ({ ms: i.backup_last_seconds * 1000, source: `from ${nodes([id])}` }));

    backups.push({ ms: Number(archive?.archive_base_time_ms), source: 'in the archive' });
    const [latest] = backups.filter((backup) => backup.ms > 0).sort((a, b) => b.ms - a.ms);

    if (latest) return [ago(latest.ms), `${moment(latest.ms)}, ${latest.source}`, no_data(missing)];
    return missing.length > 0 ? [...UNKNOWN, no_data(missing)] : ['never', 'no member has recorded one'];
}

/* Each node checks its own copy, so the cluster is verified as of the oldest of these checks. */
function last_check(infos, silent) {
    const missing = [...silent, ...ids_where(infos, (info) => info.scrub_last_completed_time === undefined)];
    const unchecked = ids_where(infos, (info) => info.scrub_last_completed_time === '0');
    const running = ids_where(infos, (info) => (info.scrub_step ?? 'idle') !== 'idle');
    const times = [...infos.values()].map((info) => info.scrub_last_completed_time * 1000).filter((ms) => ms > 0);
    const remarks = [running.length > 0 && `in progress on ${nodes(running)}`, no_data(missing)];

    if (times.length === 0) return [missing.length > 0 ? 'unknown' : 'never', ...remarks];
    const oldest = Math.min(...times);

    return [
        ago(oldest),
        `${moment(oldest)}, passed${missing.length + unchecked.length === 0 ? ' on all nodes' : ''}`,
        unchecked.length > 0 && `never on ${nodes(unchecked)}`,
        ...remarks,
    ];
}

/* infos: node id → INFO; ids: of all members; leading: the INFO that stands for the cluster's data; archive: the INFO
 * that describes the archive; shards: those of the listing, if there are several; site: the figure of a second
 * site. The last four may be absent. */
export function summary({ infos, ids, leading, archive, shards, site }) {
    const silent = ids.filter((id) => !infos.has(id));
    const figures = {
        Keys: [...(shards ? total(shards, 'keys', count) : keys(leading)), leading?.tenants > 0 && 'outside tenants'],
        'Database size': shards ? total(shards, 'bytes', size) : database_size(leading),
        Release: release(infos, silent),
        'Last backup': last_backup(infos, silent, archive),
        'Last check': last_check(infos, silent),
        ...(site && { 'Second site': site }),
    };

    return h(
        'dl',
        { class: 'summary' },
        Object.entries(figures).map(([title, [value, ...remarks]]) =>
            h(
                'div',
                { 'data-key': title },
                h('dt', null, title),
                h('dd', { class: 'figure' }, value),
                remarks.filter(Boolean).map((remark) => h('dd', { class: 'note' }, remark)),
            ),
        ),
    );
}
