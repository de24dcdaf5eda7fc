package ctl

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/url"
	"strings"
	"testing"

	"ftagent/internal/ft"
	"ftagent/internal/ft/exit"
	"ftagent/internal/monitor/webui/webuitest"
)

func TestWebSaysWhyItCannotStart(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	for _, test := range []struct {
		line, want string
		err        error
		code       int
	}{
		{line: "web --port " + port, want: "address already in use", code: exit.Failed},
		{line: "web --port 70000", want: "--port", code: exit.Usage},
		{line: "web -o json", want: "prints only text", code: exit.Usage},
		{line: "web --from-dump now.json", want: "needs a cluster", code: exit.Usage},
		{line: "web", err: &ft.Fault{Code: ft.FaultUnavailable, Text: "no agent"}, want: "no agent", code: exit.Unavailable},
	} {
		if got := ftctl(t.Context(), &fake{Err: test.err}, strings.Fields(test.line)...); got.code != test.code || !strings.Contains(got.stderr, test.want) {
			t.Errorf("%s: %+v", test.line, got)
		}
	}
}

func TestAButtonUsesTheCertificateOfWeb(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	terminal, stdout := io.Pipe()
	targets, ended := make(chan Target, 10), make(chan int, 1)
	go func() {
		defer stdout.Close()
		ended <- runWithLeader(ctx, Options{
			Args:   []string{"web", "--host", "host-b", "--tls-ca", "ca.pem", "--tls-cert", "ann.pem", "--tls-key", "ann.key", "--timeout", "1m"},
			Stdout: stdout, Stderr: io.Discard,
			Connect: func(to Target) (Cluster, error) { targets <- to; return withWindows(), nil },
		})
	}()
	link, _ := bufio.NewReader(terminal).ReadString('\n')
	terminal.Close()
	session := webuitest.LogIn(t, strings.TrimSpace(strings.TrimPrefix(link, "In a browser: ")))
	if shown := session.Post("preview", url.Values{"do": {"run=pause+"}}); !strings.Contains(shown, "ftctl pause --host host-b") {
		t.Fatalf("the dialog lacks its command:\n%s", shown)
	}
	if page, button := <-targets, <-targets; button != page {
		t.Errorf("the button connects to %+v, and the page to %+v", button, page)
	}
	if interrupt(); <-ended != exit.Done {
		t.Error("Ctrl-C is no orderly end")
	}
}
