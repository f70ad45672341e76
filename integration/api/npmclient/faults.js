// Usage: faults.js HOST:PORT. See faults_test.go for what an application does and prints.
'use strict';

const { once } = require('events');
const { setTimeout: sleep } = require('timers/promises');
const { Etcd3 } = require('etcd3');

const client = new Etcd3({ hosts: process.argv[2] });
const key = `npm${process.argv[2]}`;

async function repeat(call) {
  for (;;) {
    await call().catch(error => console.log(`call failed: ${error.message}`));
    await sleep(200);
  }
}

async function main() {
  const lease = client.lease(15);
  lease.on('keepaliveFailed', error => console.log(`keepalive stream failed: ${error.message}`));
  await lease.put(`${key}/alive`).value('v');
  const watcher = await client.watch().key(`${key}/last`).create();
  watcher.on('disconnected', error => console.log(`watch ended: ${error.message}`));
  repeat(() => client.get(key).exec());
  repeat(() => client.put(key).value('v').exec());
  console.log('ready');

  await once(process.stdin.resume(), 'end');
  const sawLast = once(watcher, 'put');
  await client.put(`${key}/last`).value('v');
  if (!(await Promise.race([sawLast, sleep(20000)]))) {
    console.log('watch lost');
  }
  if ((await client.get(`${key}/alive`)) === null) {
    console.log('lease lost');
  }
  process.exit(0);
}

main();
