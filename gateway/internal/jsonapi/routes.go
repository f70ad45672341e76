package jsonapi

import (
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"troupe/proto"
)

// route is the gRPC method behind a path.
type route struct {
	grpc.StreamDesc
	method            string // the full gRPC method name
	request, response protoreflect.MessageType
}

// newRoutes maps paths to methods. The paths of etcd's main services are annotations in their descriptors.
func newRoutes(methods map[string]grpc.StreamDesc) map[string]route {
	routes := make(map[string]route)
	services := pb.File_rpc_proto.Services()
	for i := range services.Len() {
		service := services.Get(i)
		for j := range service.Methods().Len() {
			m := service.Methods().Get(j)
			rule, _ := protobuf.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
			if rule == nil {
				continue
			}
			name := fmt.Sprintf("/%s/%s", service.FullName(), m.Name())
			// Package pb has registered the messages of its own methods.
			request, _ := protoregistry.GlobalTypes.FindMessageByName(m.Input().FullName())
			response, _ := protoregistry.GlobalTypes.FindMessageByName(m.Output().FullName())
			for _, binding := range append([]*annotations.HttpRule{rule}, rule.AdditionalBindings...) {
				routes[binding.GetPost()] = route{methods[name], name, request, response}
			}
		}
	}
	for name, messages := range map[string][2]protobuf.Message{
		"/v3lockpb.Lock/Lock":             {&proto.LockRequest{}, &proto.LockResponse{}},
		"/v3lockpb.Lock/Unlock":           {&proto.UnlockRequest{}, &proto.UnlockResponse{}},
		"/v3electionpb.Election/Campaign": {&proto.CampaignRequest{}, &proto.CampaignResponse{}},
		"/v3electionpb.Election/Proclaim": {&proto.ProclaimRequest{}, &proto.ProclaimResponse{}},
		"/v3electionpb.Election/Leader":   {&proto.LeaderRequest{}, &proto.LeaderResponse{}},
		"/v3electionpb.Election/Observe":  {&proto.LeaderRequest{}, &proto.LeaderResponse{}},
		"/v3electionpb.Election/Resign":   {&proto.ResignRequest{}, &proto.ResignResponse{}},
	} {
		_, path, _ := strings.Cut(strings.ToLower(name), ".")
		routes[Prefix+path] = route{methods[name], name, messages[0].ProtoReflect().Type(), messages[1].ProtoReflect().Type()}
	}
	return routes
}
