package authactor

import (
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/encoding/protowire"
	gproto "google.golang.org/protobuf/proto"

	"troupe/actors"
)

// etcd 3.5 and 3.6 accept names of users and roles that are not UTF-8, which the protobuf library refuses to encode.

const userFieldRoles protowire.Number = 3

// encodeUser encodes a user's record, whatever the names of its roles.
func encodeUser(record *authpb.User) []byte {
	value := encodeRecord(&authpb.User{Name: record.Name, Password: record.Password})
	for _, role := range record.Roles {
		value = protowire.AppendTag(value, userFieldRoles, protowire.BytesType)
		value = protowire.AppendString(value, role)
	}
	return append(value, encodeRecord(&authpb.User{Options: record.Options})...)
}

// encodeRecord encodes a record that holds no string.
func encodeRecord(record gproto.Message) []byte {
	value, err := gproto.Marshal(record)
	actors.Must(err == nil, "encode a %T: %v", record, err)
	return value
}

// listable returns the names with U+FFFD in place of invalid bytes. Most clients would otherwise refuse the whole list.
func listable(names []string) []string {
	valid := make([]string, len(names))
	for i, name := range names {
		valid[i] = strings.ToValidUTF8(name, "\uFFFD")
	}
	return valid
}
