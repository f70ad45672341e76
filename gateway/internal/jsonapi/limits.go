package jsonapi

import "time"

// JSON calls are also subject to all limits of gRPC calls.
const (
	// BodyFactor is how many times larger than the largest gRPC message a JSON message may be. Base64 adds a third, and
	// the rest is for field names and white space.
	BodyFactor = 2
	// ObjectBytes is the memory that is charged for each JSON object in a request, however short its text is. It is twice
	// the size of the largest message type in a transaction, because a request is decoded twice: from JSON, and then from
	// protobuf by its handler.
	ObjectBytes = 256
	// bufferCopies is the memory that is reserved for each byte of a body that has arrived. The JSON decoder doubles its
	// buffer when the buffer is three quarters full, so it may take 8/3 of the data's size. decodeCopies applies while the
	// body is decoded, and adds the decoded message and its protobuf encoding.
	bufferCopies = 3
	decodeCopies = bufferCopies + 2
	// wholeBytesMax is the largest protobuf encoding that is converted to JSON in one step. Larger responses go through
	// chunkEncoder.
	wholeBytesMax = 32 << 10
	// wholeCopies is the memory that converting a response to JSON in one step takes, for each byte of its protobuf
	// encoding. It covers the decoded message, and the JSON, which is up to three times as long as the encoding.
	wholeCopies = 8
	// namesBytes estimates how many bytes the field names and numbers of a response header and one event add to the JSON.
	namesBytes = 320
	// bodyBytesFree is how much of a request body may be buffered without a memory reservation. It lets small requests
	// pass when large requests have used up the memory. It is no more than the memory that the connection itself costs.
	bodyBytesFree = 16 << 10
	// bodyBytesDefault is the default of Handler.BodyBytesMax, unless the largest message needs more.
	bodyBytesDefault = 128 << 20
	// discardBytesDefault is the default of Handler.DiscardBytesMax.
	discardBytesDefault = 64 << 20
	// bodyTimeoutDefault is the default of Handler.BodyTimeout. The timeout restarts after each bodyStepBytes, so that a
	// body of any size can arrive over a slow link.
	bodyTimeoutDefault = 40 * time.Second
	bodyStepBytes      = 16 << 10
	// readBytes is how much of a body is read at a time.
	readBytes = 32 << 10
	// writeBytes is how much of a response is written at a time. Each completed write shows that the client still reads.
	writeBytes = 64 << 10
)
