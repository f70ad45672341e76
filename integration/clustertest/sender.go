package clustertest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

type socketKey struct{}

// withClientSocket lets the requests of a connection share one search for its socket, which is slow.
func withClientSocket(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, socketKey{}, sync.OnceValue(func() string { return clientSocket(conn) }))
}

// senderMatcher returns a function that reports whether a member sent the request.
func senderMatcher(r *http.Request) func(identity) bool {
	from, socket := r.Header.Get("X-Server-From"), r.Context().Value(socketKey{}).(func() string)
	return func(who identity) bool { return from == who.id || from == "" && ownsSocket(who.pid, socket()) }
}

// clientSocket returns the inode of the client end of a connection. It identifies the sender of peer calls
// that have no X-Server-From header. It needs Linux's /proc; elsewhere those calls pass through partitions.
func clientSocket(conn net.Conn) string {
	client, server := conn.RemoteAddr().(*net.TCPAddr), conn.LocalAddr().(*net.TCPAddr)
	table, err := os.ReadFile("/proc/self/net/tcp")
	if err != nil {
		return ""
	}
	const localColumn, remoteColumn, inodeColumn = 1, 2, 9
	local, remote := fmt.Sprintf(":%04X", client.Port), fmt.Sprintf(":%04X", server.Port)
	for line := range strings.Lines(string(table)) {
		f := strings.Fields(line)
		if len(f) > inodeColumn && strings.HasSuffix(f[localColumn], local) && strings.HasSuffix(f[remoteColumn], remote) {
			return f[inodeColumn]
		}
	}
	return ""
}

func ownsSocket(pid int, inode string) bool {
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	return slices.ContainsFunc(descriptors, func(path string) bool {
		target, err := os.Readlink(path)
		return err == nil && target == "socket:["+inode+"]"
	})
}
