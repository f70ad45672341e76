package wire

import (
	"reflect"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// transportWrite calls the method Write(header, data, options) of grpc-go's transport stream by reflection. An
// interface cannot declare that method, because the type of options is internal to gRPC.
type transportWrite struct{ method reflect.Value }

// transportOf returns the transport stream of a call and the name of its compression, or nil for a JSON call.
func transportOf(stream grpc.ServerStream) (transport grpc.ServerTransportStream, compression string) {
	transport = grpc.ServerTransportStreamFromContext(stream.Context())
	compressing, known := transport.(interface{ SendCompress() string })
	if !known {
		return nil, ""
	}
	return transport, compressing.SendCompress()
}

// IsJSON reports whether a call has come through the JSON gateway.
func IsJSON(stream grpc.ServerStream) bool {
	transport, _ := transportOf(stream)
	return transport == nil
}

func writeOf(transport grpc.ServerTransportStream) transportWrite {
	return transportWrite{reflect.ValueOf(transport).MethodByName("Write")}
}

// call queues a message with the given gRPC header for the client, and frees data.
func (w transportWrite) call(header []byte, data mem.BufferSlice) error {
	defer data.Free()
	options := reflect.New(w.method.Type().In(2).Elem())
	results := w.method.Call([]reflect.Value{reflect.ValueOf(header), reflect.ValueOf(data), options})
	err, _ := reflect.TypeAssert[error](results[0])
	if status.Code(err) == codes.Unknown { // an error of the connection
		return status.Error(codes.Unavailable, err.Error())
	}
	return err
}
