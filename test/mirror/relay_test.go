//go:build lab

package mirror

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rs/zerolog"

	"ftagent/internal/relay"
	"ftagent/internal/relay/activity"
	"ftagent/internal/relay/server"
)

// relayIn is the variable that makes the test's program a relay. It has the relay's folder.
const relayIn = "FTAGENT_TEST_RELAY_IN"

func TestMain(m *testing.M) {
	var err error
	if folder := os.Getenv(relayIn); folder != "" {
		err = runRelay(folder)
	} else {
		err = withRHEL9(m)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runRelay(folder string) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	ln, err := net.FileListener(os.NewFile(3, "socket"))
	if err != nil {
		return err
	}
	trust := func() (*tls.Config, error) {
		authority, err := os.ReadFile(filepath.Join(folder, "ca-cert.pem"))
		client := &tls.Config{RootCAs: x509.NewCertPool()}
		client.RootCAs.AppendCertsFromPEM(authority)
		return client, err
	}
	o := server.Options{Dir: folder, TLS: trust, QEMU: ln, Log: zerolog.Nop()}
	if os.Getenv(slowLogs) != "" {
		o.Logs = slowDir{activity.Dir(filepath.Join(folder, "activity"))}
	}
	s, err := server.New(o)
	if err != nil {
		return err
	}
	return s.Run(ctx)
}

// relayProcess is a relay that can be killed. Its port and its state outlast it, as they do under systemd.
type relayProcess struct {
	relay.Control
	socket  *os.File
	process *exec.Cmd
	program string // empty: that of this test
}

// firstRelay starts the pair's relay.
func (p *pair) firstRelay() {
	p.Helper()
	ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	p.must(err)
	defer ln.Close()
	p.relay.Control = relay.NewClient(p.folder)
	p.relay.socket, err = ln.File()
	p.must(err)
	p.startRelay()
	p.Cleanup(func() {
		p.endRelay(syscall.SIGKILL)
		p.must(p.relay.socket.Close())
	})
}

// startRelay starts the next relay, and waits until it answers.
func (p *pair) startRelay() {
	p.Helper()
	cmd := exec.Command(cmp.Or(p.relay.program, os.Args[0]))
	cmd.Env, cmd.ExtraFiles, cmd.Stderr = append(os.Environ(), relayIn+"="+p.folder), []*os.File{p.relay.socket}, os.Stderr
	cmd.SysProcAttr = endsWithTheTest()
	p.must(cmd.Start())
	p.relay.process = cmd
	p.until("the relay answers", func() bool { _, err := p.relay.Guests(p.Context()); return err == nil })
}

// endRelay ends the relay, if it runs.
func (p *pair) endRelay(by syscall.Signal) {
	_ = p.relay.process.Process.Signal(by)
	_ = p.relay.process.Wait()
}

func (p *pair) restartRelay(by syscall.Signal) {
	p.Helper()
	p.endRelay(by)
	p.startRelay()
}

// endsWithTheTest leaves no process behind a test that has timed out.
func endsWithTheTest() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
