package virt

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"
)

// Newer versions of libvirt, such as 11.3, return a guest's XML only between its jobs. A job can last: a snapshot, or any command to a QEMU
// whose write waits for a replica. Just then the guest must be listed, so that it is paused, and the other guests, too.

// xmlWithin is how long a list waits for the XML of a guest whose last one it has.
const xmlWithin = 250 * time.Millisecond

// document is what libvirt has said about a guest's definition.
type document struct {
	xml string
	id  int32 // of the guest's process when libvirt returned xml
	// held means that a job withholds a newer xml. marks are then our elements of the metadata as they are now.
	held  bool
	marks string
}

// reader is the connection on which lists ask for XML. Its calls have no timeout: each keeps one of libvirt's threads until it is answered,
// whatever becomes of its connection.
type reader struct {
	*conn
	asked sync.Map // by UUID: when a call was sent that has no answer yet
}

// document returns the XML of a guest. If a job withholds that, it returns the last one with the present metadata.
func (c *Client) document(ctx context.Context, k *conn, dom libvirt.Domain) (document, error) {
	c.mu.Lock()
	old := c.cache[formatUUID(dom.UUID)]
	c.mu.Unlock()
	within := xmlWithin
	if old == nil {
		within = c.o.CallTimeout
	}
	doc, held, err := k.reader.xml(ctx, dom, within)
	switch {
	case !held:
		return document{xml: doc, id: dom.ID}, err
	case old == nil:
		return document{}, noAnswerTo("xml of guest "+dom.Name, k.socket, within)
	}
	marks, err := call(ctx, k, "metadata of guest "+dom.Name, func(lv link) (string, error) { return marksOf(lv, dom) })
	return document{xml: old.xml, id: old.id, held: true, marks: marks}, err
}

// xml asks for the XML of a guest (virDomainGetXMLDesc). held means that this call, or an earlier one, has had no answer in time.
func (r *reader) xml(ctx context.Context, dom libvirt.Domain, within time.Duration) (doc string, held bool, err error) {
	since, waits := r.asked.LoadOrStore(dom.UUID, time.Now())
	if began, _ := since.(time.Time); waits && time.Since(began) >= within {
		return "", true, nil
	}
	quick, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	doc, err = callWithin(quick, r.conn, 0, "xml of guest "+dom.Name, func(lv link) (string, error) {
		if !waits {
			defer r.asked.Delete(dom.UUID)
		}
		return lv.DomainGetXMLDesc(dom, 0)
	})
	return doc, errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil, err
}

// marksOf returns our elements of a guest's metadata (virDomainGetMetadata, which waits for no job).
func marksOf(lv link, dom libvirt.Domain) (string, error) {
	var all strings.Builder
	for _, space := range []string{markSpace, groupSpace} {
		element, err := lv.DomainGetMetadata(dom, int32(libvirt.DomainMetadataElement), libvirt.OptString{space}, libvirt.DomainAffectCurrent)
		if no, is := errors.AsType[libvirt.Error](err); is && no.Code == uint32(libvirt.ErrNoDomainMetadata) {
			continue
		}
		name := strings.IndexAny(element, " \t\r\n/>") // its end
		if err != nil || name < 0 {
			return "", err
		}
		fmt.Fprintf(&all, "%s xmlns=%q%s", element[:name], space, element[name:]) // libvirt has removed that
	}
	return all.String(), nil
}
