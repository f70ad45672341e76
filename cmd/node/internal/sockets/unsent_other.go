//go:build !linux

package sockets

import "net"

func limitUnsent(options net.ListenConfig) net.ListenConfig { return options }
