//go:build slow

package auth

import (
	"slices"
	"strings"
	"sync"

	_ "google.golang.org/grpc/health/grpc_health_v1" // registers its service descriptor
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"troupe/proto"
)

// method describes one RPC.
type method struct {
	fullName string
	in, out  protoreflect.MessageDescriptor
	routes   []string // on the JSON gateway
}

// methods returns every RPC in the linked protobuf descriptors by its short name, such as "KV/Put".
var methods = sync.OnceValue(func() map[string]method {
	all := map[string]method{}
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := range file.Services().Len() {
			service := file.Services().Get(i)
			for j := range service.Methods().Len() {
				m := service.Methods().Get(j)
				name := "/" + string(service.FullName()) + "/" + string(m.Name())
				all[shortName(name)] = method{name, m.Input(), m.Output(), annotatedRoutes(m.Options().ProtoReflect())}
			}
		}
	}
	// Lock and Election have message descriptors only.
	messages := new(proto.LockRequest).ProtoReflect().Descriptor().ParentFile().Messages()
	for name, message := range map[string]protoreflect.Name{
		"/v3lockpb.Lock/Lock": "Lock", "/v3lockpb.Lock/Unlock": "Unlock",
		"/v3electionpb.Election/Campaign": "Campaign", "/v3electionpb.Election/Proclaim": "Proclaim",
		"/v3electionpb.Election/Leader": "Leader", "/v3electionpb.Election/Observe": "Leader",
		"/v3electionpb.Election/Resign": "Resign",
	} {
		all[shortName(name)] = method{name, messages.ByName(message + "Request"), messages.ByName(message + "Response"),
			[]string{"/v3/" + strings.ToLower(shortName(name))}}
	}
	return all
})

func shortName(fullName string) string { return fullName[strings.LastIndexByte(fullName, '.')+1:] }

// annotatedRoutes returns the paths in a method's google.api.http option, including additional bindings.
func annotatedRoutes(options protoreflect.Message) (routes []string) {
	for field, value := range options.Range {
		switch {
		case field.FullName() == "google.api.http":
			routes = append(routes, annotatedRoutes(value.Message())...)
		case field.Name() == "additional_bindings":
			for i := range value.List().Len() {
				routes = append(routes, annotatedRoutes(value.List().Get(i).Message())...)
			}
		case field.ContainingOneof() != nil:
			routes = append(routes, value.String())
		}
	}
	slices.Sort(routes)
	return routes
}
