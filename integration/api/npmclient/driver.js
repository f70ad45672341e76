// Usage: driver.js HOST:PORT. See driver_test.go for the commands, and for what a driver prints.
'use strict';

const readline = require('readline');
const { Etcd3 } = require('etcd3');

const client = new Etcd3({ hosts: process.argv[2] });

const commands = {
  async put(key, bytes) {
    await client.put(key).value('v'.repeat(bytes));
  },
  async list(prefix) {
    for (const [key, value] of Object.entries(await client.getAll().prefix(prefix).buffers())) {
      console.log(`key ${key} ${value.length}`);
    }
  },
  watch(prefix, revision) {
    const builder = client.watch().prefix(prefix);
    const watcher = (revision > 0 ? builder.startRevision(String(revision)) : builder).watcher();
    watcher.on('put', kv => console.log(`PUT ${kv.key} ${kv.value.length}`));
    watcher.on('delete', kv => console.log(`DELETE ${kv.key} 0`));
    watcher.on('error', error => console.log(/canceled/.test(error.message) ? 'cancelled' : error.message));
    return new Promise(resolve => watcher.once('connected', resolve));
  },
};

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, key, number] = line.split(' ');
    await commands[command](key, Number(number));
    console.log('done');
  }
  process.exit(0);
}

main();
