// Package npmclient tests other people's clients: Node's etcd3, Erlang's eetcd, python-etcd3, etcd3gw and Patroni. It
// has no code outside its tests.
//
// The compat tier compares a script for Node on troupe and etcd. The long tier runs each library through the same
// situations on both servers, runs applications through faults, and lets Patroni fail over.
//
// The long tier needs Node.js 26, micromamba, and Debian's python3-etcd3, python3-etcd3gw, python3-etcd and patroni.
// The tests fetch Erlang, eetcd and PostgreSQL into the user's cache, because an installation would start services.
package npmclient
