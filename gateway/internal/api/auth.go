package api

import (
	"context"
	"encoding/base64"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/reflect/protoreflect"

	"troupe/gateway/internal/rpcerr"
	"troupe/gateway/internal/telemetry"
	"troupe/gateway/internal/wire"
	"troupe/gateway/serving"
	"troupe/proto"
)

// authHandler serves a request of the Auth service in the form of an entry.
type authHandler func(context.Context, *pb.InternalRaftRequest) (*proto.Result, error)

// authMethod registers a method whose request goes into the entry's field of the same type.
func authMethod[T any, P message[T]](v service, name string, handle authHandler) {
	var field protoreflect.FieldDescriptor
	fields := new(pb.InternalRaftRequest).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if fields.Get(i).Message() == P(nil).ProtoReflect().Descriptor() {
			field = fields.Get(i)
		}
	}
	unary(v, name, func(ctx context.Context, r P) (*wire.Response, error) {
		entry := new(pb.InternalRaftRequest)
		entry.ProtoReflect().Set(field, protoreflect.ValueOfMessage(r.ProtoReflect()))
		result, err := handle(ctx, entry)
		if err != nil {
			return nil, err
		}
		return v.server.countedResponse(ctx, result), nil
	})
}

func (s *Server) authenticate(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	response, err := s.login(ctx, r)
	// clientv3 logs in again as soon as a stop ends its watch. The restart would forget that token, and a watch that is
	// resumed with an invalid one ends for good. A login may be repeated even though it was proposed.
	if s.cfg.State.StreamLifetime.Err() != nil && serving.Follows(ctx) {
		return nil, rpcerr.ErrTryElsewhere
	}
	return response, err
}

func (s *Server) login(ctx context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	token, revision, err := s.cfg.Guard.Login(ctx, r.Name, r.Password)
	if err != nil {
		return nil, err
	}
	return &pb.AuthenticateResponse{Header: s.pbHeader(revision), Token: token}, nil
}

func (s *Server) readAuth(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	err := s.cfg.Linearize(ctx)
	s.cfg.Recorder.Requests.Proposed(r, telemetry.CallOf(ctx).Took(), err) // as etcd, where these are entries
	if err != nil {
		return nil, err
	}
	return s.cfg.Guard.ReadAuth(ctx, r)
}

// userAdd replaces the password by its hash, so that it reaches neither the WAL nor other members.
func (s *Server) userAdd(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	add := r.AuthUserAdd
	if !add.Options.GetNoPassword() && (add.Password != "" || add.HashedPassword == "") {
		var err error
		if add.HashedPassword, err = s.cfg.Guard.HashPassword(ctx, r, add.Password); err != nil {
			return nil, err
		}
	} else if _, err := base64.StdEncoding.DecodeString(add.HashedPassword); err != nil {
		// etcd adds the user whatever the hash is. This one is bcrypt's own text, or matches no password.
		add.HashedPassword = base64.StdEncoding.EncodeToString([]byte(add.HashedPassword))
	}
	add.Password = ""
	return s.cfg.Guard.Propose(ctx, r)
}

func (s *Server) changePassword(ctx context.Context, r *pb.InternalRaftRequest) (
	*proto.Result, error) {
	if change := r.AuthUserChangePassword; change.Password != "" {
		hash, err := s.cfg.Guard.HashPassword(ctx, r, change.Password)
		if err != nil {
			return nil, err
		}
		change.Password, change.HashedPassword = "", hash
	}
	return s.cfg.Guard.Propose(ctx, r)
}
