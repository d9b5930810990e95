// Assembles certificates field by field, because crypto/x509 does not create invalid ones.
package main

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"maps"
	"net"
	"net/netip"
	"slices"
)

type cert struct {
	version                   int
	serial, subject, validity []byte
	extensions                map[string][]byte
	key                       crypto.Signer
	// How this certificate's key signs.
	algorithm []byte
	hash      crypto.SignerOpts
	der       []byte
}

type option func(*cert)

func tlv(tag int, parts ...[]byte) []byte {
	value := asn1.RawValue{Class: tag >> 6, IsCompound: tag&32 != 0, Tag: tag & 31, Bytes: slices.Concat(parts...)}
	return must(asn1.Marshal(value))
}

func seq(parts ...[]byte) []byte        { return tlv(0x30, parts...) }
func text(tag int, value string) []byte { return tlv(tag, []byte(value)) }
func oid(id string) []byte              { return tlv(6, must(must(x509.ParseOID(id)).MarshalBinary())) }
func integer(value int) []byte          { return must(asn1.Marshal(value)) }
func cn(tag int, value string) []byte   { return tlv(0x31, seq(oid("2.5.4.3"), text(tag, value))) }
func email(name string) []byte          { return text(0x81, name) }
func dns(name string) []byte            { return text(0x82, name) }
func uri(name string) []byte            { return text(0x86, name) }
func ip(address string) []byte          { return tlv(0x87, netip.MustParseAddr(address).AsSlice()) }

func network(cidr string) []byte {
	prefix := netip.MustParsePrefix(cidr)
	return tlv(0x87, prefix.Addr().AsSlice(), net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen()))
}

func keyOf(name string) crypto.Signer {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

var yes, null = text(1, "\xff"), tlv(5)

func extension(id string, value []byte) option {
	return func(c *cert) { c.extensions[id] = seq(oid(id), tlv(4, value)) }
}

func critical(id string, value []byte) option {
	return func(c *cert) { c.extensions[id] = seq(oid(id), yes, tlv(4, value)) }
}

func all(options ...option) option {
	return func(c *cert) {
		for _, apply := range options {
			apply(c)
		}
	}
}

func valid(from, to string) option {
	return func(c *cert) { c.validity = seq(text(24, from+"0101000000Z"), text(24, to+"0101000000Z")) }
}

func signsWith(key crypto.Signer, hash crypto.SignerOpts, algorithm ...[]byte) option {
	return func(c *cert) { c.key, c.hash, c.algorithm = key, hash, seq(algorithm...) }
}

func version(number int) option          { return func(c *cert) { c.version = number; clear(c.extensions) } }
func serial(bytes string) option         { return func(c *cert) { c.serial = text(2, bytes) } }
func subject(parts ...[]byte) option     { return func(c *cert) { c.subject = seq(parts...) } }
func named(name string) option           { return subject(cn(12, name)) }
func basic(fields ...[]byte) option      { return critical("2.5.29.19", seq(fields...)) }
func keyUsage(bits string) option        { return critical("2.5.29.15", text(3, bits)) }
func purposes(ids ...[]byte) option      { return extension("2.5.29.37", seq(ids...)) }
func names(list ...[]byte) option        { return extension("2.5.29.17", seq(list...)) }
func constraints(lists ...[]byte) option { return critical("2.5.29.30", seq(lists...)) }
func permitted(base []byte) []byte       { return tlv(0xa0, seq(base)) }
func excluded(base []byte) []byte        { return tlv(0xa1, seq(base)) }
func policy(id string) option            { return critical("2.5.29.32", seq(seq(oid(id)))) }
func mapping(from, to string) option     { return critical("2.5.29.33", seq(seq(oid(from), oid(to)))) }
func inhibitAny(skip int) option         { return critical("2.5.29.54", integer(skip)) }

func policyLimits(explicit, mapping int) option {
	return critical("2.5.29.36", seq(tlv(0x80, []byte{byte(explicit)}), tlv(0x81, []byte{byte(mapping)})))
}

// Without an issuer the certificate signs itself.
func issue(name string, issuer *cert, options ...option) *cert {
	c := &cert{version: 3, extensions: map[string][]byte{}}
	all(named(name), serial("\x01"), valid("2000", "2200"), signsWith(keyOf(name), crypto.Hash(0), oid("1.3.101.112")))(c)
	all(options...)(c)
	if issuer == nil {
		issuer = c
	}
	var head, tail []byte
	if c.version > 1 {
		head = tlv(0xa0, integer(c.version-1))
	}
	for _, id := range slices.Sorted(maps.Keys(c.extensions)) {
		tail = append(tail, c.extensions[id]...)
	}
	if tail != nil {
		tail = tlv(0xa3, seq(tail))
	}
	key := must(x509.MarshalPKIXPublicKey(c.key.Public()))
	signed := seq(head, c.serial, issuer.algorithm, issuer.subject, c.validity, c.subject, key, tail)
	signature := must(crypto.SignMessage(issuer.key, rand.Reader, signed, issuer.hash))
	c.der = seq(signed, issuer.algorithm, tlv(3, []byte{0}, signature))
	return c
}

func ca(name string, issuer *cert, options ...option) *cert {
	return issue(name, issuer, basic(yes), all(options...))
}

func leaf(issuer *cert, options ...option) *cert {
	return issue("leaf", issuer, names(ip(loopback)), all(options...))
}
