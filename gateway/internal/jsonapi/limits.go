package jsonapi

import "time"

// JSON calls are also subject to all limits of gRPC calls.
const (
	// BodyFactor is how much larger than a gRPC message its JSON may be: base64 adds a third, names and spaces the rest.
	BodyFactor = 2
	// ObjectBytes is the memory of a nested message, however short its text: twice the largest in a transaction, because
	// a request is decoded from JSON and then again by its handler.
	ObjectBytes = 256
	// bufferCopies is the memory of a body for each byte that has arrived: the decoder doubles its buffer when
	// that is three quarters full, which makes 8/3. While it is decoded, decodeCopies adds the message and its encoding.
	bufferCopies = 3
	decodeCopies = bufferCopies + 2
	// wholeBytesMax is the largest protobuf encoding that is turned into text at once; see chunkEncoder.
	wholeBytesMax = 32 << 10
	// wholeCopies is the memory that it takes to do so for each byte of the encoding: that is decoded, and its text is
	// up to three times as long.
	wholeCopies = 8
	// namesBytes is what the names and numbers of a header and of one event usually add to a text.
	namesBytes = 320
	// bodyBytesFree is what a body may hold without a reservation, so that small requests pass when large ones have used
	// up the memory. It is no more than the connection itself costs.
	bodyBytesFree = 16 << 10
	// bodyBytesDefault is the default of Handler.BodyBytesMax, unless the largest message needs more.
	bodyBytesDefault = 128 << 20
	// discardBytesDefault is the default of Handler.DiscardBytesMax.
	discardBytesDefault = 64 << 20
	// bodyTimeoutDefault is the time for each bodyStepBytes, so that a body of any size can arrive over a slow link.
	bodyTimeoutDefault = 40 * time.Second
	bodyStepBytes      = 16 << 10
	// readBytes is how much of a body is read at a time.
	readBytes = 32 << 10
	// writeBytes is how much of a response is written at a time; each step shows that the client reads.
	writeBytes = 64 << 10
)
