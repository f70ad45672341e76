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

// authHandler handles a request of the Auth service that has been wrapped in a raft entry (InternalRaftRequest).
type authHandler func(context.Context, *pb.InternalRaftRequest) (*proto.Result, error)

// authMethod registers a method of the Auth service. It puts each request into the field of InternalRaftRequest that
// has the request's type, and passes the result to handle.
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
	// If this member is stopping, send the client to another member. clientv3 logs in again as soon as the stop ends its
	// watch. This member would forget the new token when it restarts, and a watch that is resumed with an invalid token
	// fails permanently. It is safe for the client to repeat a login that has already been proposed.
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
	// Count the request as a proposal in the metrics, as etcd does, where these reads go through the raft log.
	s.cfg.Recorder.Requests.Proposed(r, telemetry.CallOf(ctx).Took(), err)
	if err != nil {
		return nil, err
	}
	return s.cfg.Guard.ReadAuth(ctx, r)
}

// userAdd replaces the password with its hash before it proposes the request, so that the password reaches neither the
// WAL nor other members.
func (s *Server) userAdd(ctx context.Context, r *pb.InternalRaftRequest) (*proto.Result, error) {
	add := r.AuthUserAdd
	if !add.Options.GetNoPassword() && (add.Password != "" || add.HashedPassword == "") {
		var err error
		if add.HashedPassword, err = s.cfg.Guard.HashPassword(ctx, r, add.Password); err != nil {
			return nil, err
		}
	} else if _, err := base64.StdEncoding.DecodeString(add.HashedPassword); err != nil {
		// The hash is not valid base64, but etcd adds the user whatever the hash is. So encode it. If it is a plain bcrypt
		// hash, it then works, and otherwise it matches no password.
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
