/* Line charts over time, as SVG. The legend is a table with the values at one moment, so that it says the same to
 * somebody who hears the page; who moves that moment is not the chart's business. */
import { h } from './dom.js';
import { clock } from './text.js';

const HEIGHT = 120,
    LEFT = 50,
    RIGHT = 8,
    TOP = 8,
    BOTTOM = 18;
const LOG_INTERVALS_MAX = 5;

/* 1, 2 or 5 times a power of ten: three or four lines up to max. */
function linear_ticks(max) {
    const rough = max / 3;
    const power = 10 ** Math.floor(Math.log10(rough));
    const step = [1, 2, 5, 10].find((n) => n * power >= rough) * power;
    const ticks = [];

    for (let i = 0; i * step < max + step * 0.999; i++) ticks.push(i * step);
    return ticks;
}

/* At least two powers of ten that enclose min and max. A wide range skips some, so that the labels do not overlap. */
function log_ticks(min, max) {
    const lowest = Math.floor(Math.log10(min));
    const highest = Math.max(lowest + 1, Math.ceil(Math.log10(max)));
    const step = Math.ceil((highest - lowest) / LOG_INTERVALS_MAX);
    const intervals = Math.ceil((highest - lowest) / step);

    return Array.from({ length: intervals + 1 }, (_, i) => 10 ** (lowest + i * step));
}

/* Whole minutes that fit: about one label in 70 pixels. */
function time_ticks(from, to, width) {
    const minutes = [1, 2, 5, 10, 15, 20, 30].find((m) => ((to - from) / 60e3 / m) * 70 <= width) ?? 60;
    const ticks = [];

    for (let at = Math.ceil(from / 60e3 / minutes) * minutes * 60e3; at <= to; at += minutes * 60e3) ticks.push(at);
    return ticks;
}

/* The range of values that all charts of a group need to be compared: [min, max]. */
export function range_of(lists) {
    let min = Infinity,
        max = 0;

    for (const list of lists) {
        for (const value of list) {
            if (value > 0) {
                min = Math.min(min, value);
                max = Math.max(max, value);
            }
        }
    }
    return max ? [min, max] : [100, 1000];
}

function line(values, x, y) {
    let path = '',
        is_drawing = false;

    values.forEach((value, i) => {
        if (Number.isFinite(value)) {
            path += `${is_drawing ? 'L' : 'M'}${x(i).toFixed(1)} ${y(value).toFixed(1)}`;
            if (!is_drawing && !Number.isFinite(values[i + 1])) path += 'h0.1'; /* alone, it would not be seen */
        }
        is_drawing = Number.isFinite(value);
    });
    return path;
}

/* title; about: what it measures; times; series: [{name, values, class}]; format: writes a value; range: [min, max],
 * which makes the scale a logarithmic one; at: the index of the moment in the legend; width: of the drawing, in pixels.
 * */
export function chart({ title, about, times, series, format, range, at, width }) {
    const [from, to] = [times[0], times[times.length - 1]];
    const ticks = range ? log_ticks(...range) : linear_ticks(Math.max(3, range_of(series.map((s) => s.values))[1]));
    const [low, high] = [ticks[0], ticks[ticks.length - 1]];
    const inner = width - LEFT - RIGHT;
    const x = (i) => LEFT + (inner * i) / Math.max(1, times.length - 1);
    const share = range ? (v) => Math.log10(Math.max(v, low) / low) / Math.log10(high / low) : (v) => v / high;
    const y = (value) => TOP + (HEIGHT - TOP - BOTTOM) * (1 - share(value));
    const x_of_time = (ms) => LEFT + (inner * (ms - from)) / (to - from);

    return h(
        'figure',
        { class: 'chart', 'data-key': title },
        h('figcaption', null, h('h3', null, title), h('p', { class: 'note' }, about)),
        h(
            'svg',
            { width, height: HEIGHT, viewBox: `0 0 ${width} ${HEIGHT}`, 'aria-hidden': 'true' },
            ticks.map((tick) => [
                h('line', { class: 'grid', x1: LEFT, x2: width - RIGHT, y1: y(tick), y2: y(tick) }),
                h('text', { x: LEFT - 6, y: y(tick) + 4, 'text-anchor': 'end' }, format(tick)),
            ]),
            time_ticks(from, to, inner).map((tick) =>
                h(
                    'text',
                    { x: Math.min(x_of_time(tick), width - 16), y: HEIGHT - 3, 'text-anchor': 'middle' },
                    clock(tick, false),
                ),
            ),
            series.map((s) => h('path', { class: `line ${s.class}`, d: line(s.values, x, y) })),
            h('line', { class: 'at', x1: x(at), x2: x(at), y1: TOP, y2: HEIGHT - BOTTOM }),
            series.map(
                (s) =>
                    Number.isFinite(s.values[at]) &&
                    h('circle', { class: `dot ${s.class}`, cx: x(at), cy: y(s.values[at]), r: 2.5 }),
            ),
        ),
        h(
            'table',
            { class: 'legend' },
            h('caption', { class: 'heard' }, `${title} at ${clock(times[at])}`),
            h(
                'tbody',
                null,
                h(
                    'tr',
                    null,
                    series.map((s) => [
                        h('th', { scope: 'row', class: s.class }, s.name),
                        h('td', null, format(s.values[at])),
                    ]),
                ),
            ),
        ),
    );
}

/* The index of the moment under a pointer at `offset` pixels from the left of a chart. */
export function index_at(offset, width, n) {
    return Math.max(0, Math.min(n - 1, Math.round(((offset - LEFT) / (width - LEFT - RIGHT)) * (n - 1))));
}
