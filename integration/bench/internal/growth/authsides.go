package growth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/golang-jwt/jwt/v5"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"troupe/integration/bench/internal/meter"
	"troupe/integration/bench/internal/runner"
)

const (
	rootUser = "root"
	// tokenPadding makes tokens large, so that few of them fill the cache.
	tokenPadding = 8000
	tokenCalls   = 2000
	// authRevision follows the four changes of addUser.
	authRevision = 5
)

var signingKey = sync.OnceValues(func() (*ecdsa.PrivateKey, error) {
	return ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
})

// jwtArgs makes a member accept the tokens of useTokens.
func jwtArgs(dir string) ([]string, error) {
	key, err := signingKey()
	if err != nil {
		return nil, err
	}
	encoded, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "jwt.key")
	err = os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded}), 0o600)
	return []string{"--auth-token=jwt,sign-method=ES256,priv-key=" + path}, err
}

func enableAuth(t *runner.Trial, _ int) error {
	return t.WithConn(func(conn *grpc.ClientConn) error {
		auth := pb.NewAuthClient(conn)
		if err := addUser(t.Ctx, auth, rootUser); err != nil {
			return err
		}
		_, err := auth.AuthEnable(t.Ctx, &pb.AuthEnableRequest{})
		return err
	})
}

func useTokens(t *runner.Trial, megabytes int) error {
	key, err := signingKey()
	if err != nil {
		return err
	}
	var tokens []string
	for size := 0; size < megabytes*meter.Megabyte; {
		claims := jwt.MapClaims{"username": rootUser, "revision": authRevision, "jti": fmt.Sprintf("%*d", tokenPadding, size)}
		token, err := jwt.NewWithClaims(jwt.SigningMethodES256, claims).SignedString(key)
		if err != nil {
			return err
		}
		tokens = append(tokens, token)
		size += len(token)
	}
	return callKV(t, manyClients, tokenCalls, func(ctx context.Context, kv pb.KVClient, i int) error {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, tokens[i%len(tokens)])
		return readCounted(ctx, kv, &pb.RangeRequest{Key: []byte(item(0))}, 0)
	})
}
