// Work that is repeated at the next node until it is done.
'use strict';
const fs = require('node:fs');

try {
  require.resolve('redis');
} catch {
  console.error(`The package redis is missing: npm ci --prefix ${fs.realpathSync(`${__dirname}/..`)}`);
  process.exit(1);
}
const { createClient, ErrorReply } = require('redis');

// The variable is the one that the tool `holdfast` reads. The default is the cluster of `holdfast dev up`.
const NODES = (process.env.HOLDFAST_SERVER ?? '127.0.0.1:7379,127.0.0.1:7380,127.0.0.1:7381').split(',');
const NOT_DONE = /^(UNKNOWN|NOLEADER|OVERLOADED)/; // errors that say nothing about the command itself
const TIMEOUT_MS = 4000;

// socketTimeout starts again with each request, so a busy connection to a silent node would never reach it.
function closeWhenSilent(node) {
  const timer = setInterval(() => {
    if (!node.isOpen) return clearInterval(timer);
    const deadline = setTimeout(() => node.isOpen && node.destroy(), TIMEOUT_MS).unref();
    node.ping().catch(() => {}).finally(() => clearTimeout(deadline));
  }, 1000).unref();
}

class Cluster {
  // The options are those of createClient.
  constructor(addresses = NODES, options = {}) {
    this.addresses = [...addresses];
    this.options = options;
  }

  async connect() {
    const url = this.addresses.shift();
    this.addresses.push(url);
    const node = createClient({ url: `redis://${url}`,
      socket: { reconnectStrategy: false, connectTimeout: 2000, socketTimeout: TIMEOUT_MS }, ...this.options });
    node.on('error', () => {}); // the command that fails reports it as well
    await node.connect();
    closeWhenSilent(node);
    return node;
  }

  // Returns what work(node) returns. It may run several times, so it must be safe to repeat.
  // Concurrent calls share one connection.
  async untilDone(work) {
    while (!this.closed) {
      const connection = this.connection ??= this.connect();
      let node;
      try {
        node = await connection;
        return await work(node);
      } catch (error) {
        if (node?.isOpen && !(error instanceof ErrorReply)) node.destroy();
        if (!node?.isOpen && this.connection === connection) this.connection = null;
        if (error instanceof ErrorReply && !NOT_DONE.test(error.message)) throw error;
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
    throw new Error('the connection to the cluster was closed');
  }

  // Ends the program if no node is running. untilDone would wait for one.
  async require() {
    for (let left = this.addresses.length; left > 0; left--) {
      this.connection = this.connect();
      if (await this.connection.catch((error) => error instanceof ErrorReply)) return this;
    }
    console.error(`No node responds at ${this.addresses}: run \`holdfast dev up\`, or set HOLDFAST_SERVER`);
    process.exit(1);
  }

  async load(library) {
    const code = fs.readFileSync(library);
    await this.untilDone((node) => node.functionLoad(code, { REPLACE: true }));
  }

  async close() {
    this.closed = true;
    const node = await this.connection?.catch(() => null);
    if (node?.isOpen) node.destroy();
  }
}

module.exports = { Cluster, NODES };
