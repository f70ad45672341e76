package main

import (
	"io"

	"google.golang.org/grpc/grpclog"
)

// This turns off grpc-go's own logging. That library writes to standard error, mostly about single connections, but the
// daemon's log must contain only JSON lines. The logger is global to the process, so it is set in package main and not
// in a package that other programs import.
func init() { grpclog.SetLoggerV2(grpclog.NewLoggerV2(io.Discard, io.Discard, io.Discard)) }
