// Sends orders. Usage: node producer.js NAME COUNT HOST:PORT...
'use strict';
const { Cluster } = require('../common/cluster.js');

async function main() {
  const [name, count, ...addresses] = process.argv.slice(2);
  const cluster = new Cluster(addresses);
  for (let i = 1; i <= Number(count); i++) {
    const item = ['book', 'lamp', 'chair'][Math.floor(Math.random() * 3)];
    const price = 1 + Math.floor(Math.random() * 100);
    // IDMP: the cluster adds number i of this producer once, however often it is sent.
    await cluster.untilDone((node) => node.sendCommand(['XADD', 'orders', 'IDMP', name, `${i}`, '*',
      'number', `${name}-${i}`, 'item', item, 'price', `${price}`]));
  }
  process.exit();
}

main();
