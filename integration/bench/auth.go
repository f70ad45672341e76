package main

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

const (
	authName     = "auth"
	authPassword = "password"
	// authPrefixes is the number of prefixes under authPrefix that the puts are spread over.
	authPrefixes = 1000
	authPrefix   = "auth/"
	authClients  = 100
	authPuts     = 15_000 // in one piece
	// tokenCPUTarget bounds the CPU time of a put with a token, relative to one with authentication off.
	tokenCPUTarget = 1.1

	// The callers, which are also the keys of their figures. userOne has one permission for all prefixes, userMany one
	// for each.
	authOff, userOne, userMany = "off", "one", "many"
)

func authScenarios() []scenario {
	jwt := tokenScenario("auth-jwt", "an RS256 JWT")
	jwt.args = jwtArgs
	return []scenario{tokenScenario("auth-simple", "a simple token"), jwt, loginScenario()}
}

func tokenScenario(name, token string) scenario {
	return scenario{
		letter: name, title: "puts from 100 clients with " + token,
		figures: []figure{
			{key: authOff, title: "CPU per put with auth off, us", digits: 1},
			{key: userOne, title: "CPU per put with 1 permission, us", digits: 1},
			factorFigure(userOne, "relative to auth off", tokenCPUTarget),
			{key: userMany, title: "CPU per put with 1,000 permissions, us", digits: 1},
			factorFigure(userMany, "relative to auth off", tokenCPUTarget),
		},
		play: playTokens,
	}
}

const factorSuffix = "-factor"

// factorFigure shows a figure as a multiple of its baseline, which the scenario sets under key+factorSuffix.
func factorFigure(key, title string, bound float64) figure {
	limit := atMost(key+factorSuffix, bound)
	limit.text = fmt.Sprintf("at most %g", bound)
	return figure{key: key + factorSuffix, title: title, digits: 2, target: limit, better: neither}
}

func jwtArgs(dir string) ([]string, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "jwt.key")
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return []string{"--auth-token", "jwt,sign-method=RS256,priv-key=" + path}, os.WriteFile(path, text, 0o600)
}

// playTokens alternates the callers on one server, in mirrored order, so that the growing database and the machine's
// noise affect them alike.
func playTokens(t *trial) error {
	conn, err := t.server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	auth := pb.NewAuthClient(conn)
	if err := addUsers(t.ctx, auth); err != nil {
		return err
	}
	err = parallel(t.ctx, t.server, authClients, authPrefixes, func(ctx context.Context, _ *grpc.ClientConn, i int) error {
		return grantPrefix(ctx, auth, userMany, numberedPrefix(i))
	})
	if err != nil {
		return err
	}
	if _, err := cpuPerPut(t.ctx, t); err != nil { // warm-up
		return err
	}
	callers := []string{authOff, userOne, userMany}
	for range piecesPerRow {
		for _, caller := range callers {
			err := actAs(t.ctx, auth, caller, func(ctx context.Context) error {
				cpu, err := cpuPerPut(ctx, t)
				t.note("%-4s %.1f us per put", caller, cpu)
				t.values[caller] += cpu / piecesPerRow
				return err
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(callers)
	}
	t.set(userOne+factorSuffix, t.values[userOne]/t.values[authOff])
	t.set(userMany+factorSuffix, t.values[userMany]/t.values[authOff])
	return nil
}

// numberedPrefix returns prefixes with gaps between them, so that a server cannot merge their permissions.
func numberedPrefix(i int) string { return fmt.Sprintf("%s%04d/", authPrefix, i%authPrefixes) }

// cpuPerPut runs one piece of the load and returns the server's CPU time per put in microseconds.
func cpuPerPut(ctx context.Context, t *trial) (float64, error) {
	n, value := t.count(authPuts, authPrefixes), make([]byte, valueBytes)
	cpu := t.startCPU()
	err := parallel(ctx, t.server, authClients, n, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, numberedPrefix(i), i), Value: value})
		return err
	})
	time.Sleep(workBehind)
	used, errCPU := cpu()
	return float64(used.Microseconds()) / float64(n), errors.Join(err, errCPU)
}

// addUsers creates the users, each with a role of the same name, and grants userOne its permission.
func addUsers(ctx context.Context, auth pb.AuthClient) error {
	for _, name := range []string{"root", userOne, userMany} {
		_, errUser := auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: authPassword})
		_, errRole := auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name})
		_, errGrant := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
		if err := errors.Join(errUser, errRole, errGrant); err != nil {
			return fmt.Errorf("add user %s: %w", name, err)
		}
	}
	return grantPrefix(ctx, auth, userOne, authPrefix)
}

func grantPrefix(ctx context.Context, auth pb.AuthClient, role, prefix string) error {
	_, err := auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: role, Perm: &authpb.Permission{
		PermType: authpb.Permission_READWRITE, Key: []byte(prefix), RangeEnd: []byte(prefix + "\xff"),
	}})
	return err
}

// actAs enables authentication for the duration of work, whose context carries the caller's token.
func actAs(ctx context.Context, auth pb.AuthClient, caller string, work func(context.Context) error) error {
	if caller == authOff {
		return work(ctx)
	}
	if _, err := auth.AuthEnable(ctx, &pb.AuthEnableRequest{}); err != nil {
		return err
	}
	asRoot, errRoot := logIn(ctx, auth, "root")
	asCaller, errCaller := logIn(ctx, auth, caller)
	if err := errors.Join(errRoot, errCaller); err != nil {
		return err
	}
	if err := work(asCaller); err != nil {
		return err
	}
	_, err := auth.AuthDisable(asRoot, &pb.AuthDisableRequest{})
	return err
}

// logIn returns a context that carries a new token of the user.
func logIn(ctx context.Context, auth pb.AuthClient, user string) (context.Context, error) {
	r, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: authPassword})
	return metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, r.GetToken()), err
}
