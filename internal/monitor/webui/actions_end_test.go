package webui

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"

	"ftagent/internal/monitor/webui/webuitest"
)

// closingListener tells when it accepts no more.
type closingListener struct {
	net.Listener
	closed chan struct{}
}

func (l closingListener) Close() error {
	defer close(l.closed)
	return l.Listener.Close()
}

// The loss of the terminal stops the web UI, but not its running command. Ctrl-C also stops the command, and the terminal gets
// the command's last output.
func TestTheEndOfADesk(t *testing.T) {
	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ln, hangUp := closingListener{tcp, make(chan struct{})}, make(chan struct{})
	said, running, ended := make(chan string, 10), make(chan context.Context, 1), make(chan error, 1)
	run := func(ctx context.Context, args []string, _ *Shown, out io.Writer) bool {
		if slices.Contains(args, "--yes") {
			running <- ctx
			<-ctx.Done()
			fmt.Fprintln(out, "interrupted")
		}
		return true
	}
	go func() {
		ended <- ServeInteractive(ctx, ln, ActionOptions{Source: guests(6, 3, 1), Run: run, Say: func(line string) { said <- line }, Closed: hangUp})
	}()
	session := webuitest.LogIn(t, strings.TrimPrefix(<-said, "In a browser: "))
	<-said // the next link
	post := func(path string) string {
		return session.Post(path, url.Values{"do": {"guest=web&run=verify+web"}, "job": {"1"}})
	}
	for page := post("preview"); !strings.Contains(page, `data-state="running"`); page = post("confirm") {
		if !strings.Contains(page, `id="yes"`) {
			t.Fatal(page)
		}
	}
	command := <-running
	close(hangUp)
	if <-ln.closed; command.Err() != nil || len(ended) > 0 {
		t.Error("the command has ended with the page")
	}
	interrupt()
	if err := <-ended; err != nil || len(said) != 2 {
		t.Fatalf("%v, and %d last lines", err, len(said))
	}
	if got, want := <-said+"\n"+<-said, "$ ftctl verify web\ninterrupted"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
