package inventory

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"ftagent/internal/machine/virt/daemon"
	"ftagent/internal/machine/virt/driver"
	"ftagent/internal/machine/virtxml/domainxml"
	"ftagent/internal/machine/virtxml/metadata"

	"github.com/digitalocean/go-libvirt"
)

// Newer versions of libvirt, such as 11.3, return a guest's XML only while the guest has no running job. A job can take long: a
// snapshot, or any command to a QEMU that is stuck on a write because its replica (the copy of its disks on another host) does
// not respond. The guest list is needed most at exactly that time, so that the agent can pause this guest and manage the
// others. This file therefore falls back to the last known XML.

// xmlTimeout is how long a guest list waits for a guest's XML if an earlier version is available.
const xmlTimeout = 250 * time.Millisecond

// Document is a guest's XML as libvirt has returned it.
type Document struct {
	XML string
	ID  int32 // ID is the domain ID of the guest's process when libvirt returned xml.
	// Stale means that a job has blocked the call for the current XML. metadataXML then holds ftagent's current metadata
	// elements.
	Stale       bool
	metadataXML string
}

// parse parses the document. If the XML is out of date, it uses the current metadata, which was fetched separately.
func (d Document) parse() (domainxml.Summary, error) {
	if d.Stale {
		return domainxml.SummarizeStale(d.XML, d.metadataXML)
	}
	return domainxml.Summarize(d.XML)
}

// xmlFetcher fetches the XML of one guest, one call at a time. A call occupies one of libvirt's worker threads until it is
// answered, even if its caller has given up or its connection is closed.
type xmlFetcher struct {
	// reader is the connection that is reserved for these calls.
	reader  *daemon.Conn
	calling chan struct{} // calling is a semaphore that is held during a call.

	mu           sync.Mutex
	pendingSince time.Time // pendingSince is when the pending call was sent, or zero if there is none.
	last         Document  // last is the last answer, even if it came too late for its caller.
}

// CurrentDocument returns the XML of a guest. If a job blocks the call, it returns the last known XML together with the current
// metadata. If no earlier XML is known, it waits up to firstWait.
func (c *Cache) CurrentDocument(ctx context.Context, k *daemon.Conn, dom libvirt.Domain, firstWait time.Duration) (Document, error) {
	fetcher := c.fetcherOf(driver.FormatUUID(dom.UUID), k.Reader())
	last, pendingSince := fetcher.state()
	timeout := xmlTimeout
	if last.XML == "" {
		timeout = firstWait
	}
	// Do not wait if an earlier call has already been pending for longer than the timeout.
	if pendingSince.IsZero() || time.Since(pendingSince) < timeout {
		quick, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		if doc, err := fetcher.fetch(quick, dom); !errors.Is(err, context.DeadlineExceeded) || ctx.Err() != nil {
			return doc, err
		}
	}
	last, _ = fetcher.state()
	if last.XML == "" {
		return Document{}, k.NoAnswerTo("xml of guest "+dom.Name, timeout)
	}
	metadataXML, err := daemon.Call(ctx, k, "metadata of guest "+dom.Name, func(lv driver.Link) (string, error) { return MetadataOf(lv, dom) })
	last.Stale = true
	last.metadataXML = metadataXML
	return last, err
}

// fetcherOf returns the xmlFetcher of a guest for the current reader connection. A call on an earlier connection may never
// return, so after a reconnect it creates a new fetcher, which inherits only the last answer.
func (c *Cache) fetcherOf(uuid string, reader *daemon.Conn) *xmlFetcher {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.xmlFetchers[uuid]
	if old != nil && old.reader == reader {
		return old
	}
	s := &xmlFetcher{reader: reader, calling: make(chan struct{}, 1)}
	if old != nil {
		s.last, _ = old.state()
	}
	c.xmlFetchers[uuid] = s
	return s
}

func (s *xmlFetcher) state() (last Document, pendingSince time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last, s.pendingSince
}

// fetch calls virDomainGetXMLDesc, after any pending call has finished. It does not reuse the answer to a pending call, which
// may predate a change that the caller has made.
func (s *xmlFetcher) fetch(ctx context.Context, dom libvirt.Domain) (Document, error) {
	select {
	case s.calling <- struct{}{}:
	case <-ctx.Done():
		return Document{}, fmt.Errorf("libvirt xml of guest %s: %w", dom.Name, context.Cause(ctx))
	}
	s.mu.Lock()
	s.pendingSince = time.Now()
	s.mu.Unlock()
	return daemon.CallWithTimeout(ctx, s.reader, 0, "xml of guest "+dom.Name, func(lv driver.Link) (Document, error) {
		defer func() { <-s.calling }()
		text, err := lv.DomainGetXMLDesc(dom, 0)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.pendingSince = (time.Time{})
		if err == nil && !s.last.isOfEndedProcess(dom, text) {
			s.last = Document{XML: text, ID: dom.ID}
		}
		return s.last, err
	})
}

// isOfEndedProcess reports whether d describes the process with which dom was listed, and the newer XML next shows that this process
// has ended since. next is then the persistent definition, and must not be taken for that of a running guest. A disk that only the
// process had would seem to have been detached, and a failover would leave it out.
func (d Document) isOfEndedProcess(dom libvirt.Domain, next string) bool {
	isSameProcess := dom.ID >= 0 && d.ID == dom.ID
	return isSameProcess && isLiveXML(d.XML) && !isLiveXML(next)
}

// isLiveXML reports whether libvirt has returned doc for a guest with a process. Only then does the root element have an ID.
func isLiveXML(doc string) bool {
	root, _, _ := strings.Cut(doc, ">")
	return strings.Contains(root, " id=")
}

// MetadataOf returns the pair and group elements of a guest's metadata. It uses virDomainGetMetadata, which does not wait
// for jobs.
func MetadataOf(lv driver.Link, dom libvirt.Domain) (string, error) {
	var all strings.Builder
	for _, space := range []string{metadata.PairNamespace, metadata.GroupNamespace} {
		element, err := lv.DomainGetMetadata(dom, int32(libvirt.DomainMetadataElement), libvirt.OptString{space}, libvirt.DomainAffectCurrent)
		if refusal, ok := errors.AsType[libvirt.Error](err); ok && refusal.Code == uint32(libvirt.ErrNoDomainMetadata) {
			continue
		}
		nameEnd := strings.IndexAny(element, " \t\r\n/>")
		if err != nil || nameEnd < 0 {
			return "", err
		}
		// Restore the namespace declaration, which libvirt has removed.
		all.WriteString(element[:nameEnd] + metadata.Declaration(xml.Attr{Name: xml.Name{Local: "xmlns"}, Value: space}) + element[nameEnd:])
	}
	return all.String(), nil
}
