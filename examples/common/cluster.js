// Work that is repeated at the next node until it is done.
'use strict';
const { createClient, ErrorReply } = require('redis');

// The variable is the one that the tool `holdfast` reads. The default is the cluster of `holdfast dev up`.
const NODES = (process.env.HOLDFAST_SERVER ?? '127.0.0.1:7379,127.0.0.1:7380,127.0.0.1:7381').split(',');
const NOT_DONE = /^(UNKNOWN|NOLEADER|OVERLOADED)/; // errors that say nothing about the command itself

class Cluster {
  constructor(addresses = NODES) {
    this.addresses = [...addresses];
  }

  async connect() {
    const url = this.addresses.shift();
    this.addresses.push(url);
    const node = createClient({ url: `redis://${url}`,
      socket: { reconnectStrategy: false, connectTimeout: 2000, socketTimeout: 10000 } });
    node.on('error', () => {}); // the command that fails tells as well
    await node.connect();
    return node;
  }

  // Returns what work(node) returns. It may run several times, so it must be safe to repeat.
  async untilDone(work) {
    for (;;) {
      try {
        this.node ??= await this.connect();
        return await work(this.node);
      } catch (error) {
        if (error instanceof ErrorReply) {
          if (!NOT_DONE.test(error.message)) throw error;
        } else {
          if (this.node?.isOpen) this.node.destroy();
          this.node = null;
        }
        await new Promise((resolve) => setTimeout(resolve, 50));
      }
    }
  }
}

module.exports = { Cluster };
