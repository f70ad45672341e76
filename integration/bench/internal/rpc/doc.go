// Package rpc has the clients that the scenarios share. They cost little CPU, because they run beside the servers.
package rpc
