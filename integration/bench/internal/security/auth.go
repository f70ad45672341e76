package security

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

	"troupe/integration/bench/internal/report"
	"troupe/integration/bench/internal/rpc"
	"troupe/integration/bench/internal/runner"
)

const (
	// AuthName selects all of AuthScenarios.
	AuthName     = "auth"
	authPassword = "password"
	// authPrefixes is the number of prefixes under authPrefix that the puts are spread over.
	authPrefixes = 1000
	authPrefix   = "auth/"
	authClients  = 100
	authPieces   = 4
	authPuts     = 15_000 // in one piece
	// tokenCPUTarget bounds the CPU time of a put with a token, relative to one with authentication off.
	tokenCPUTarget = 1.1

	// The callers, which are also the keys of their figures. userOne has one permission for all prefixes, userMany one
	// for each.
	authOff, userOne, userMany = "off", "one", "many"
)

// AuthScenarios returns the scenarios for simple tokens, JWTs and logins.
func AuthScenarios() []runner.Scenario {
	jwt := tokenScenario("auth-jwt", "an RS256 JWT")
	jwt.Args = jwtArgs
	return []runner.Scenario{tokenScenario("auth-simple", "a simple token"), jwt, loginScenario()}
}

func tokenScenario(name, token string) runner.Scenario {
	return runner.Scenario{
		Name: name, Title: "puts from 100 clients with " + token,
		Headlines: []string{userMany},
		Figures: []report.Figure{
			{Key: authOff, Title: "CPU per put with auth off, us", Digits: 1},
			{Key: userOne, Title: "CPU per put with 1 permission, us", Digits: 1},
			report.FactorFigure(userOne, "relative to auth off", tokenCPUTarget),
			{Key: userMany, Title: "CPU per put with 1,000 permissions, us", Digits: 1},
			report.FactorFigure(userMany, "relative to auth off", tokenCPUTarget),
		},
		Play: playTokens,
	}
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
func playTokens(t *runner.Trial) error {
	conn, err := t.Server.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	auth := pb.NewAuthClient(conn)
	if err := addUsers(t.Ctx, auth); err != nil {
		return err
	}
	err = rpc.Parallel(t.Ctx, t.Server, authClients, authPrefixes,
		func(ctx context.Context, _ *grpc.ClientConn, i int) error {
			return grantPrefix(ctx, auth, userMany, numberedPrefix(i))
		})
	if err != nil {
		return err
	}
	if _, err := cpuPerPut(t.Ctx, t); err != nil { // warm-up
		return err
	}
	callers := []string{authOff, userOne, userMany}
	for range authPieces {
		for _, caller := range callers {
			err := actAs(t.Ctx, auth, caller, func(ctx context.Context) error {
				cpu, err := cpuPerPut(ctx, t)
				t.Note("%-4s %.1f us per put", caller, cpu)
				t.Values[caller] += cpu / authPieces
				return err
			})
			if err != nil {
				return err
			}
		}
		slices.Reverse(callers)
	}
	t.Set(userOne+report.FactorSuffix, t.Values[userOne]/t.Values[authOff])
	t.Set(userMany+report.FactorSuffix, t.Values[userMany]/t.Values[authOff])
	return nil
}

// numberedPrefix returns prefixes with gaps between them, so that a server cannot merge their permissions.
func numberedPrefix(i int) string { return fmt.Sprintf("%s%04d/", authPrefix, i%authPrefixes) }

// cpuPerPut runs one piece of the load and returns the server's CPU time per put in microseconds.
func cpuPerPut(ctx context.Context, t *runner.Trial) (float64, error) {
	n, value := t.Count(authPuts, authPrefixes), make([]byte, rpc.ValueBytes)
	cpu := t.StartCPU()
	err := rpc.Parallel(ctx, t.Server, authClients, n, func(ctx context.Context, conn *grpc.ClientConn, i int) error {
		_, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, numberedPrefix(i), i), Value: value})
		return err
	})
	time.Sleep(runner.WorkBehind)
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
