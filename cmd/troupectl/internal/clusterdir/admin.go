package clusterdir

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"troupe/cmd/internal/pemfile"
)

// loginFile, in root's folder, has a user's name in its first line and the password in its second.
const loginFile = "login"

// Admin holds the administrator's credentials for a cluster that was taken over from etcd. A field is empty if the
// cluster does not need it.
type Admin struct {
	// CA, Cert and Key are in PEM. Without a CA, the system's CAs verify the members.
	CA, Cert, Key  []byte
	User, Password string
}

// TLS returns the client configuration for connecting to members that have an https URL.
func (a Admin) TLS() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if a.CA != nil {
		trusted, err := pemfile.ParseBundle(a.CA)
		if err != nil {
			return nil, fmt.Errorf("the CA: %w", err)
		}
		config.RootCAs = trusted.Pool()
	}
	if a.Cert != nil || a.Key != nil {
		pair, err := tls.X509KeyPair(a.Cert, a.Key)
		if err != nil {
			return nil, fmt.Errorf("the administrator's certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

func (d *Dir) writeAdmin(a Admin) (err error) {
	files := map[string][]byte{CAFile: a.CA, Client.CertFile(): a.Cert, Client.KeyFile(): a.Key}
	if strings.ContainsAny(a.User+a.Password, "\r\n") {
		return errors.New("the user's name and password must not have a line break")
	} else if a.User != "" {
		files[loginFile] = []byte(a.User + "\n" + a.Password + "\n")
	}
	for name, data := range files {
		if data != nil {
			err = errors.Join(err, writeFile(filepath.Join(d.ClientFolder(Root), name), data, secretMode))
		}
	}
	return err
}

// Admin reads the administrator's credentials from clients/root/, in a directory made by `init --from-etcd`.
func (d *Dir) Admin() (a Admin, _ error) {
	var login []byte
	for name, into := range map[string]*[]byte{
		CAFile: &a.CA, Client.CertFile(): &a.Cert, Client.KeyFile(): &a.Key, loginFile: &login,
	} {
		var err error
		*into, err = pemfile.Read(filepath.Join(d.ClientFolder(Root), name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return a, err
		}
	}
	lines := strings.Split(strings.TrimPrefix(strings.ReplaceAll(string(login), "\r\n", "\n"), "\ufeff")+"\n", "\n")
	if a.User, a.Password = lines[0], lines[1]; login != nil && (a.User == "" || a.Password == "") {
		return a, fmt.Errorf("%s must have a user's name in its first line, and the password in its second", d.Login())
	}
	return a, nil
}

// Login returns the path of the file with the administrator's name and password.
func (d *Dir) Login() string { return filepath.Join(d.ClientFolder(Root), loginFile) }

// adminVariables returns the lines of admin.env that set the administrator's credentials.
func (d *Dir) adminVariables() (lines []string) {
	var login Admin
	if d.FromEtcd != nil {
		login, _ = d.Admin() // apply reports a file that cannot be read
		lines = []string{"unset ETCDCTL_CACERT ETCDCTL_CERT ETCDCTL_KEY"}
	}
	for _, v := range [][2]string{
		{"ETCDCTL_CACERT", CAFile}, {"ETCDCTL_CERT", Client.CertFile()}, {"ETCDCTL_KEY", Client.KeyFile()},
	} {
		file := filepath.Join(d.absolute, clientsFolder, Root, v[1])
		if _, err := os.Stat(file); err == nil || d.FromEtcd == nil {
			lines = append(lines, export(v[0], file))
		}
	}
	if login.User != "" {
		lines = append(lines, export("ETCDCTL_USER", login.User), export("ETCDCTL_PASSWORD", login.Password))
	}
	return lines
}
