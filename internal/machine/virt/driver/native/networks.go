//go:build libvirt_native

package native

import (
	"github.com/digitalocean/go-libvirt"
	lib "libvirt.org/go/libvirt"
)

// This file implements the native driver's calls about one libvirt network.

func (l *nativeLink) NetworkLookupByName(name string) (libvirt.Network, error) {
	return libvirt.Network{Name: name}, l.network(name, func(*lib.Network) error { return nil })
}

func (l *nativeLink) NetworkGetXMLDesc(network libvirt.Network, flags uint32) (doc string, err error) {
	err = l.network(network.Name, func(n *lib.Network) (err error) {
		doc, err = n.GetXMLDesc(lib.NetworkXMLFlags(flags))
		return err
	})
	return doc, err
}

// network calls work with the network that has this name.
func (l *nativeLink) network(name string, work func(*lib.Network) error) error {
	return l.do(func(lv *lib.Connect) error {
		n, err := lv.LookupNetworkByName(name)
		if err != nil {
			return err
		}
		defer func() { _ = n.Free() }() // only frees memory
		return work(n)
	})
}
