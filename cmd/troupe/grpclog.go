package main

import (
	"io"

	"google.golang.org/grpc/grpclog"
)

// grpc-go logs to standard error on its own, mostly about single connections, and the daemon's log must be JSON lines
// only. The logger belongs to the whole process, so it is set here and not in a package that other programs import.
func init() { grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)) }
