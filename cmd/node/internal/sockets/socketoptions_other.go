//go:build !unix

package sockets

import (
	"errors"
	"net"
	"syscall"

	"troupe/cmd/node/internal/config"
)

// socketOptions refuses what only Unix has.
func socketOptions(cfg *config.Config) net.ListenConfig {
	if !cfg.ReusePort && !cfg.ReuseAddress {
		return net.ListenConfig{}
	}
	return net.ListenConfig{Control: func(_, _ string, _ syscall.RawConn) error {
		return errors.New("--socket-reuse-port and --socket-reuse-address are not there on this system: leave them out")
	}}
}
