// A read-through cache with three layers: this process (local), Holdfast (shared), and the source. Requires cache.lua.
'use strict';
const { randomUUID } = require('node:crypto');
const { setTimeout: sleep } = require('node:timers/promises');
const { isDeepStrictEqual } = require('node:util');
const { Cluster, NODES } = require('../common/cluster');

const HEARTBEAT_MS = 250;
const MAX_COMPARISONS = 16; // concurrent ones; further samples are skipped
const MAX_STALE_IDS = 100; // per batch

class Cache {
  #node; // the connection of the last heartbeat
  #trustedUntil = 0;
  #settings = { layers: 'none', sample: 0 };
  #flights = new Map();
  #comparisons = new Set();
  #counts = {};
  #staleIds = new Set();
  #process = randomUUID();
  #batch = 0;
  #closed = false;
  #loops = [];

  // load(id) reads the source and returns a value that JSON can represent. It must have a timeout.
  // loadMs and writeMs must exceed the longest load and the longest write. The cache is used for trustMs after an
  // answered heartbeat was sent.
  constructor(name, load, { ttlMs = 300000, loadMs = 5000, writeMs = 5000, trustMs = 2000, maxEntries = 10000,
    addresses = NODES, onError = console.error } = {}) {
    this.prefix = `cache:${name}`;
    this.load = load;
    this.options = { ttlMs, loadMs, writeMs, trustMs, onError };
    this.cluster = new Cluster(addresses, { RESP: 3, clientSideCache: { maxEntries },
      socket: { reconnectStrategy: false, connectTimeout: trustMs, socketTimeout: trustMs } });
  }

  // Resolves when the cache is in use. Until then, get() reads the source.
  async start() {
    await this.#heartbeat();
    this.#loops = [this.#repeat(() => this.#heartbeat()), this.#repeat(() => this.#record())];
    return this;
  }

  // Returns { value, layer }.
  async get(id) {
    const answer = await this.#coalesce(id);
    this.#count(`${answer.layer}:answers`);
    if (answer.layer !== 'source' && Math.random() < this.#settings.sample &&
        this.#comparisons.size < MAX_COMPARISONS) {
      const comparison = this.#compare(id, answer).catch(this.options.onError)
        .finally(() => this.#comparisons.delete(comparison));
      this.#comparisons.add(comparison);
    }
    return { value: JSON.parse(answer.entry).value, layer: answer.layer };
  }

  // Runs change(), which writes to the source, and returns its result. Waits while Holdfast is unavailable.
  // It invalidates even if the layers are off, so that they can be switched on at any time.
  async write(id, change) {
    const token = randomUUID();
    const begin = () => this.#call('cache_begin_write', this.#keys(id), token, this.options.writeMs);
    await begin();
    let result;
    try {
      result = await change();
    } catch (error) {
      await begin(); // a write that timed out may still take effect
      throw error;
    }
    await this.#call('cache_end_write', this.#keys(id), token);
    return result;
  }

  // Applies to all processes. layers is 'local,shared', 'shared' or 'none'; sample is from 0 to 1.
  async configure(layers, sample) {
    await this.#call('cache_configure', [`${this.prefix}:settings`], layers, sample);
  }

  // The counts of all processes by layer, and the IDs that were most recently found stale.
  async report() {
    const [counts, staleIds] = await this.cluster.untilDone((node) => Promise.all([
      node.hGetAll(`${this.prefix}:report`), node.zRange(`${this.prefix}:stale`, 0, -1, { REV: true })]));
    const row = (layer) => Object.fromEntries(['answers', 'compared', 'stale', 'changed'].map(
      (column) => [column, Number(counts[`${layer}:${column}`] ?? 0)]));
    return { local: row('local'), shared: row('shared'), source: row('source'), staleIds };
  }

  // Counts that have not been recorded yet are lost.
  async close() {
    this.#closed = true;
    await Promise.all([this.cluster.close(), ...this.#loops, ...this.#comparisons]);
  }

  #keys(id) {
    return ['value', 'loader', 'writers'].map((kind) => `${this.prefix}:${kind}:${id}`);
  }

  #call(name, keys, ...args) {
    return this.cluster.untilDone((node) => node.fCall(name, { keys, arguments: args.map(String) }));
  }

  // One lookup per ID runs at a time. Callers that arrive meanwhile share the next one: the running one may have read
  // the source before a write that they have already seen.
  #coalesce(id) {
    const running = this.#flights.get(id);
    if (running) return running.next ??= running.done.then(() => this.#flights.get(id)?.answer ?? this.#coalesce(id));
    const answer = this.#lookup(id);
    const finish = () => this.#flights.delete(id);
    this.#flights.set(id, { answer, done: answer.then(finish, finish) });
    return answer;
  }

  // An entry contains the token of its load, which distinguishes two loads of an equal value.
  async #lookup(id) {
    const node = this.#node, keys = this.#keys(id), token = randomUUID();
    const { ttlMs, onError } = this.options;
    const cached = await this.#readOrClaim(node, keys, token).catch((error) => void onError(error));
    if (cached?.entry) return cached;
    let entry;
    try {
      entry = JSON.stringify({ token, value: await this.load(id) });
    } catch (error) {
      if (cached?.claimed) await node.sendCommand(['DELIFEQ', keys[1], token]).catch(onError);
      throw error;
    }
    if (cached?.claimed) await node.fCall('cache_fill', { keys, arguments: [token, `${ttlMs}`, entry] }).catch(onError);
    return { entry, layer: 'source' };
  }

  // Nothing is retried here: if Holdfast fails, the source answers.
  async #readOrClaim(node, keys, token) {
    const usable = () => node?.isReady && performance.now() < this.#trustedUntil && this.#settings.layers !== 'none';
    if (!usable()) return {};
    // get() uses the client-side cache, and counts a hit before it returns. sendCommand() always asks the node.
    const hits = node.clientSideCache.stats().hitCount;
    const reply = this.#settings.layers === 'shared' ? node.sendCommand(['GET', keys[0]]) : node.get(keys[0]);
    const layer = node.clientSideCache.stats().hitCount > hits ? 'local' : 'shared';
    const entry = await reply;
    if (entry !== null) return { entry, layer };

    while (usable()) {
      const [state, data] = await node.fCall('cache_claim', { keys, arguments: [token, `${this.options.loadMs}`] });
      if (state === 'hit') return { entry: data, layer: 'shared' };
      if (state !== 'wait') return { claimed: state === 'load' };
      while (await node.get(keys[1]) === data) await sleep(5); // sends nothing until the key is invalidated
    }
    return {};
  }

  // A difference alone proves nothing, because a write may have followed the answer. The answer is stale if the cache
  // still returns the same entry after the source has returned another value.
  async #compare(id, { entry, layer }) {
    const current = JSON.stringify({ value: await this.load(id) });
    if (!isDeepStrictEqual(JSON.parse(current).value, JSON.parse(entry).value)) {
      const stale = (await this.#coalesce(id)).entry === entry;
      this.#count(`${layer}:${stale ? 'stale' : 'changed'}`);
      if (stale && this.#staleIds.size < MAX_STALE_IDS) this.#staleIds.add(`${id}`);
    }
    this.#count(`${layer}:compared`);
  }

  #count(field) {
    this.#counts[field] = (this.#counts[field] ?? 0) + 1;
  }

  async #record() {
    if (Object.keys(this.#counts).length === 0) return;
    const batch = [++this.#batch, JSON.stringify(this.#counts), JSON.stringify([...this.#staleIds])];
    this.#counts = {};
    this.#staleIds.clear();
    const keys = ['report', 'stale', `batch:${this.#process}`].map((kind) => `${this.prefix}:${kind}`);
    await this.#call('cache_record', keys, ...batch);
  }

  // Reads the settings, which also proves that invalidations can arrive. A silent connection is replaced.
  #heartbeat() {
    return this.cluster.untilDone(async (node) => {
      const sent = performance.now();
      const timer = setTimeout(() => node.isOpen && node.destroy(), this.options.trustMs);
      const [layers, sample] = await node.sendCommand(['HMGET', `${this.prefix}:settings`, 'layers', 'sample'])
        .finally(() => clearTimeout(timer));
      this.#settings = { layers: layers ?? 'local,shared', sample: Number(sample ?? 0.01) };
      this.#node = node;
      this.#trustedUntil = sent + this.options.trustMs;
    });
  }

  async #repeat(step) {
    while (!this.#closed) {
      await step().catch((error) => this.#closed || this.options.onError(error));
      await sleep(HEARTBEAT_MS);
    }
  }
}

module.exports = { Cache };
