package authactor

import (
	"strings"

	"go.etcd.io/etcd/api/v3/authpb"
	"google.golang.org/protobuf/encoding/protowire"
	gproto "google.golang.org/protobuf/proto"

	"troupe/actors"
)

// etcd 3.5 and 3.6 accept user and role names that are not valid UTF-8. The protobuf library refuses to encode such a
// string, so the functions in this file work around the library.

const userFieldRoles protowire.Number = 3

// encodeUser encodes a user's record as protobuf. It appends the role names itself, because they may be invalid UTF-8.
func encodeUser(record *authpb.User) []byte {
	value := encodeRecord(&authpb.User{Name: record.Name, Password: record.Password})
	for _, role := range record.Roles {
		value = protowire.AppendTag(value, userFieldRoles, protowire.BytesType)
		value = protowire.AppendString(value, role)
	}
	return append(value, encodeRecord(&authpb.User{Options: record.Options})...)
}

// encodeRecord encodes a record as protobuf. The record must have no string field set, so that invalid UTF-8 cannot
// make the encoding fail.
func encodeRecord(record gproto.Message) []byte {
	value, err := gproto.Marshal(record)
	actors.Must(err == nil, "encode a %T: %v", record, err)
	return value
}

// listable returns the names with U+FFFD in place of bytes that are not valid UTF-8. Most clients would otherwise
// reject the whole response that lists the names.
func listable(names []string) []string {
	valid := make([]string, len(names))
	for i, name := range names {
		valid[i] = strings.ToValidUTF8(name, "\uFFFD")
	}
	return valid
}
