package callers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	protobuf "google.golang.org/protobuf/proto"
)

// jsonConn makes gRPC's calls through the JSON gateway.
type jsonConn struct {
	transport http.RoundTripper
	url       string
}

// jsonError is the gateway's form of a status.
type jsonError struct {
	Code    codes.Code `json:"code"`
	Message string     `json:"message"`
}

func (e jsonError) err() error { return status.Error(max(e.Code, codes.Unknown), e.Message) }

func (c jsonConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	body, err := c.post(ctx, method, request.(protobuf.Message))
	if err != nil {
		return err
	}
	defer body.Close()
	text, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return protojson.Unmarshal(text, response.(protobuf.Message))
}

// post returns the body of a successful response.
func (c jsonConn) post(ctx context.Context, method string, request protobuf.Message) (io.ReadCloser, error) {
	text, err := protojson.Marshal(request)
	if err != nil {
		return nil, err
	}
	post, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url+routes[method], bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	response, err := c.transport.RoundTrip(post)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	var failure jsonError
	if err := json.NewDecoder(response.Body).Decode(&failure); err != nil {
		return nil, fmt.Errorf("%s: %w", response.Status, err)
	}
	return nil, failure.err()
}

func (c jsonConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (
	grpc.ClientStream, error) {
	return &jsonStream{conn: c, ctx: ctx, method: method}, nil
}

// jsonStream carries one request and its responses. It ends with its context.
type jsonStream struct {
	grpc.ClientStream // nil: nobody asks for headers or trailers
	conn              jsonConn
	ctx               context.Context
	method            string
	responses         *json.Decoder
	err               error
}

func (s *jsonStream) Context() context.Context { return s.ctx }

// SendMsg leaves a failure to RecvMsg, as gRPC does.
func (s *jsonStream) SendMsg(request any) error {
	if s.responses != nil {
		return errors.New("a JSON stream takes only one request")
	}
	var body io.ReadCloser
	if body, s.err = s.conn.post(s.ctx, s.method, request.(protobuf.Message)); s.err == nil {
		context.AfterFunc(s.ctx, func() { body.Close() })
		s.responses = json.NewDecoder(body)
	}
	return nil
}

func (s *jsonStream) RecvMsg(response any) error {
	if s.err != nil {
		return s.err
	}
	var line struct {
		Result json.RawMessage `json:"result"`
		Error  jsonError       `json:"error"`
	}
	if err := s.responses.Decode(&line); err != nil {
		return err
	}
	if line.Result == nil {
		return line.Error.err()
	}
	return protojson.Unmarshal(line.Result, response.(protobuf.Message))
}
