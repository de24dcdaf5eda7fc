package rpc

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"

	. "ftagent/internal/machine/virt/virttest"

	"github.com/digitalocean/go-libvirt/socket"
)

func TestAnErrorAfterTheEndOfADownloadIsDropped(t *testing.T) {
	ours, theirs := net.Pipe()
	want := slices.Concat(Packet(procDownload, socket.Reply, 1, socket.StatusOK, nil), Packet(procDownload, socket.Stream, 1, socket.StatusContinue, nil))
	late := Packet(procDownload, socket.Stream, 1, socket.StatusError, []byte("Input/output error"))
	go func() { theirs.Write(slices.Concat(want, late)); theirs.Close() }()
	if got, _ := io.ReadAll(newFramed(ours, func(error) {})); !bytes.Equal(got, want) {
		t.Errorf("go-libvirt reads\n%q, want\n%q", got, want)
	}
}

// libvirtd's event loop may send a part of a file, or all of it, before its worker has answered the call.
func TestADownloadOvertakesItsReply(t *testing.T) {
	for replyAt := range 4 {
		synctest.Test(t, func(t *testing.T) {
			ours, theirs := net.Pipe()
			var sent, want []byte
			for serial := range uint32(2) {
				var stream [][]byte
				for _, data := range []string{"first", "second", ""} {
					stream = append(stream, Packet(procDownload, socket.Stream, serial+1, socket.StatusContinue, []byte(data)))
				}
				reply := Packet(procDownload, socket.Reply, serial+1, socket.StatusOK, nil)
				want = slices.Concat(want, reply, slices.Concat(stream...))
				sent = append(sent, slices.Concat(slices.Insert(stream, replyAt, reply)...)...)
			}
			go func() { theirs.Write(sent); theirs.Close() }()
			if got, _ := io.ReadAll(newFramed(ours, func(error) {})); !bytes.Equal(got, want) {
				t.Errorf("the reply is sent after %d packets: go-libvirt reads\n%q, want\n%q", replyAt, got, want)
			}
		})
	}
}
