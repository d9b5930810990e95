// The chains of the table, and random ones from the same parts.
package main

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	cryptorand "crypto/rand"
	"crypto/rsa"
	"fmt"
	"math/rand"
	"slices"
	"strings"
)

const loopback, anyPolicy = "127.0.0.1", "2.5.29.32.0"

type trait struct {
	name  string
	apply option
}

var plain, expired = all(), valid("2000", "2010")
var directoryName = tlv(0xa4, seq(cn(12, "other")))

// Each is tried on a trust anchor, an intermediate, a leaf and a pinned leaf.
var traits = []trait{
	{"nothing special", plain},
	{"CA:FALSE", basic()},
	{"CA:FALSE spelled out", basic(text(1, "\x00"))},
	{"CA:TRUE", basic(yes)},
	{"no extensions", version(3)},
	{"version 1", version(1)},
	{"version 1, expired", all(version(1), expired)},
	{"version 2", version(2)},
	{"version 4", version(4)},
	{"path length 0", basic(yes, integer(0))},
	{"path length 1", basic(yes, integer(1))},
	{"path length -1", basic(yes, integer(-1))},
	{"digitalSignature", keyUsage("\x07\x80")},
	{"keyCertSign", keyUsage("\x02\x04")},
	{"empty key usage", keyUsage("\x00")},
	{"expired", expired},
	{"not yet valid", valid("2190", "2200")},
	{"years 1 to 9999", valid("0001", "9999")},
	{"serverAuth", purposes(oid("1.3.6.1.5.5.7.3.1"))},
	{"clientAuth", purposes(oid("1.3.6.1.5.5.7.3.2"))},
	{"any purpose", purposes(oid("2.5.29.37.0"))},
	{"unknown purpose", purposes(oid("1.2.3"))},
	{"no purposes", purposes()},
	{"malformed purposes", purposes(null)},
	{"unknown extension", extension("1.2.3", null)},
	{"unknown critical extension", critical("1.2.3", null)},
	{"critical issuer names", critical("2.5.29.18", seq(dns("a")))},
	{"critical key id", critical("2.5.29.14", text(4, "a"))},
	{"wrong authority key id", all(extension("2.5.29.14", text(4, "a")), extension("2.5.29.35", seq(text(0x80, "b"))))},
	{"critical directory name", critical("2.5.29.17", seq(directoryName))},
	{"repeated extension", all(basic(yes), func(c *cert) { c.extensions["again"] = c.extensions["2.5.29.19"] })},
	{"serial 0", serial("\x00")},
	{"negative serial", serial("\xff")},
	{"long serial", serial(strings.Repeat("a", 24))},
	{"own network", constraints(permitted(network("127.0.0.0/8")))},
	{"other network", constraints(permitted(network("10.0.0.0/8")))},
	{"empty constraints", constraints()},
	{"malformed constraints", constraints(permitted(dns("a")), tlv(0xa1, null))},
	{"critical directory constraint", constraints(permitted(directoryName))},
	{"directory constraint", extension("2.5.29.30", seq(permitted(directoryName)))},
	{"critical policy", policy("1.2.3")},
	{"explicit policy", policyLimits(0, 9)},
	{"no anyPolicy", inhibitAny(0)},
}

// By kind: bases of name constraints, and names to try below each.
var kinds = []struct {
	kind         string
	base, name   func(string) []byte
	bases, names []string
}{
	{"DNS", dns, dns, []string{"a.test", ".a.test", "", "a.test."}, []string{"a.test", "B.A.test", "ba.test", "*.test", "a.test."}},
	{"IP", network, ip, []string{"10.0.0.0/9", "::/0"}, []string{"10.127.0.1", "10.128.0.1", "::1"}},
	{"email", email, email, []string{"a.test", "u@A.test"}, []string{"u@a.test", `"u"@a.test`, "U@a.test", "u@b.a.test", "u"}},
	{"URI", uri, uri, []string{"a.test"}, []string{"spiffe://a.test/x", "x://u@A.test:1", "x://a.test@b.test", "x://10.0.0.1", "urn:a"}},
}

// The certificates of one chain from the leaf up, with options from the trust anchor down.
func build(levels ...option) []*cert {
	chain := []*cert{ca("anchor", nil, levels[0])}
	for depth, level := range levels[1 : len(levels)-1] {
		chain = slices.Insert(chain, 0, ca(fmt.Sprint("middle", depth), chain[0], level))
	}
	return slices.Insert(chain, 0, leaf(chain[0], levels[len(levels)-1]))
}

func line(name string, levels ...option) {
	chain, top := build(levels...), len(levels)-1
	judge(name, loopback, chain[top:], chain[:top]...)
}

func table() {
	for _, t := range traits {
		line("anchor: "+t.name, t.apply, plain, plain)
		line("anchor above a version 1 leaf: "+t.name, t.apply, version(1))
		line("intermediate: "+t.name, plain, t.apply, plain)
		line("leaf: "+t.name, plain, plain, t.apply)
		pinned := build(plain, plain, t.apply)[:1]
		judge("pinned: "+t.name, loopback, pinned, pinned...)
		judge("signed by pinned: "+t.name, loopback, pinned, leaf(pinned[0], named("root")), pinned[0])
	}
	for _, k := range kinds {
		for _, base := range k.bases {
			for _, name := range k.names {
				about, below := fmt.Sprintf("%s '%s': %s", k.kind, base, name), names(k.name(name))
				line("permitted "+about, constraints(permitted(k.base(base))), below)
				line("excluded "+about, constraints(excluded(k.base(base))), below)
			}
		}
	}
	line("excluded name of an intermediate", constraints(excluded(dns("a"))), names(dns("a")), plain)
	line("path length of an intermediate", plain, basic(yes, integer(0)), plain, plain)
	line("self-issued CA below path length 0", basic(yes, integer(0)), named("anchor"), plain)
	line("version 1 anchor with CA:FALSE", all(version(1), basic()), plain)
	line("version 1 anchor with CA:TRUE", all(version(1), basic(yes)), plain)
	line("version 1 intermediate with CA:TRUE", plain, all(version(1), basic(yes)), plain)
	line("version 1 leaf with extensions", plain, all(version(1), basic(), names(dns("a"))))
	line("ten certificates", slices.Repeat([]option{plain}, 10)...)
	policies()
	identities()
	signatures()
	candidates()
}

func policies() {
	one, two, every := policy("1.2.1"), policy("1.2.2"), policy(anyPolicy)
	for _, end := range []trait{{"1", one}, {"2", two}, {"any", every}, {"none", plain}} {
		required := all(one, policyLimits(0, 9))
		line("policy 1 required: "+end.name, plain, required, every, end.apply)
		line("policy 1 required later: "+end.name, plain, all(one, policyLimits(3, 9)), one, end.apply)
		line("policy 1 mapped: "+end.name, plain, required, all(one, mapping("1.2.1", "1.2.2")), end.apply)
		line("mapping inhibited: "+end.name, plain, all(one, policyLimits(0, 0)), all(one, mapping("1.2.1", "1.2.2")), end.apply)
		line("anyPolicy inhibited: "+end.name, plain, all(required, inhibitAny(1)), every, end.apply)
	}
	line("mapping to anyPolicy", plain, all(one, mapping("1.2.1", anyPolicy)), one)
}

func identities() {
	for _, t := range []trait{
		{"none", subject()},
		{"two", subject(cn(12, "root"), cn(12, "alice"))},
		{"two in one set", subject(tlv(0x31, cn(12, "zoe")[2:], cn(12, "al")[2:]))},
		{"the last is empty", subject(cn(12, "root"), cn(12, ""))},
		{"behind an empty set", subject(cn(12, "root"), tlv(0x31), cn(12, "alice"))},
		{"before a malformed set", subject(cn(12, "root"), null)},
		{"with NUL", named("root\x00a")},
		{"invalid UTF-8", named("\xff")},
		{"PrintableString", subject(cn(19, "*&a"))},
		{"invalid PrintableString", subject(cn(19, "a_b"))},
		{"T61String", subject(cn(20, "j\xf6rg"))},
		{"IA5String", subject(cn(22, "a@b"))},
		{"invalid NumericString", subject(cn(18, "root"))},
		{"BMPString", subject(cn(30, "\x00a\x20\xac\x00\x00"))},
		{"BMPString with the bytes of root", subject(cn(30, "root"))},
		{"BMPString with surrogates", subject(cn(30, "\xd8\x3d\xde\x00"))},
		{"UniversalString", subject(cn(28, "\x00\x00\x00a"))},
		{"OCTET STRING", subject(cn(4, "root"))},
	} {
		line("common name: "+t.name, plain, t.apply)
	}
	for _, name := range []string{"a.etcd", "*.ETCD", "a*.etcd", "*.*.etcd", "*", "a.etcd.", loopback} {
		chain := build(plain, all(named("etcd"), names(dns(name))))
		for _, host := range []string{"A.etcd", "a.etcd.", "b.a.etcd", "etcd", loopback} {
			judge("DNS name "+name+" for "+host, host, chain[1:], chain[0])
		}
	}
	line("IPv4 address in IPv6 form", plain, names(ip("::ffff:"+loopback)))
	line("IP address of 3 bytes", plain, names(text(0x87, "abc")))
	line("DNS name beyond ASCII", plain, names(dns("ö")))
}

func signatures() {
	strong, weak := must(rsa.GenerateKey(cryptorand.Reader, 2048)), must(rsa.GenerateKey(cryptorand.Reader, 1024))
	curve := func(c elliptic.Curve) crypto.Signer { return must(ecdsa.GenerateKey(c, cryptorand.Reader)) }
	pkcs := func(arc int) []byte { return oid(fmt.Sprint("1.2.840.113549.1.1.", arc)) }
	pss := func(salt int, parameters []byte) option {
		hash := seq(oid("2.16.840.1.101.3.4.2.1"), parameters)
		fields := seq(tlv(0xa0, hash), tlv(0xa1, seq(pkcs(8), hash)), tlv(0xa2, integer(salt)))
		return signsWith(strong, &rsa.PSSOptions{SaltLength: salt, Hash: crypto.SHA256}, pkcs(10), fields)
	}
	sha1, sha256 := signsWith(strong, crypto.SHA1, pkcs(5), null), signsWith(strong, crypto.SHA256, pkcs(11), null)
	for _, t := range []trait{
		{"RSA with SHA-256", sha256},
		{"RSA with SHA-1", sha1},
		{"RSA with MD5", signsWith(strong, crypto.MD5, pkcs(4), null)},
		{"RSA-PSS", pss(32, null)},
		{"RSA-PSS without NULL", pss(32, nil)},
		{"RSA-PSS with a long salt", pss(48, null)},
		{"RSA-1024", signsWith(weak, crypto.SHA256, pkcs(11), null)},
		{"P-224", signsWith(curve(elliptic.P224()), crypto.SHA256, oid("1.2.840.10045.4.3.2"))},
		{"P-256 with SHA-1", signsWith(curve(elliptic.P256()), crypto.SHA1, oid("1.2.840.10045.4.1"))},
		{"P-256 with SHA-512", signsWith(curve(elliptic.P256()), crypto.SHA512, oid("1.2.840.10045.4.3.4"))},
		{"P-521", signsWith(curve(elliptic.P521()), crypto.SHA256, oid("1.2.840.10045.4.3.2"))},
	} {
		line("signature: "+t.name, t.apply, plain)
	}
	judge("anchor signed itself with SHA-1", loopback, build(sha1, plain)[1:], build(sha256, plain)[0])
}

func candidates() {
	anchor, other := ca("anchor", nil), ca("other", nil)
	middle, namesake := ca("middle0", anchor), ca("other", nil, named("anchor"))
	trusted, end := []*cert{anchor}, leaf(middle)
	judge("missing intermediate", loopback, trusted, end)
	judge("presented anchor", loopback, trusted, end, other, anchor, middle, middle)
	judge("presented foreign anchor", loopback, []*cert{other}, end, middle, anchor)
	judge("trusted intermediate", loopback, []*cert{middle}, end)
	judge("anchor with another key", loopback, []*cert{namesake}, end, middle)
	judge("renewed anchor", loopback, []*cert{namesake, ca("anchor", nil, expired), anchor}, end, middle)
	judge("renewed intermediate", loopback, trusted, end, ca("middle0", anchor, expired), middle)
	judge("second chain without constraints", loopback, trusted, end, ca("middle0", anchor, constraints(excluded(network("0.0.0.0/0")))), middle)
	judge("cross-signed anchor", loopback, []*cert{ca("anchor", nil, expired), other}, end, middle, ca("anchor", other))
	judge("circle", loopback, []*cert{other}, end, middle, ca("anchor", middle))
	judge("malformed spare certificate", loopback, trusted, end, middle, &cert{der: seq(null)})
	pinned := leaf(nil, basic())
	judge("pinned and self-signed", loopback, []*cert{pinned}, pinned)
	judge("reissued by its pinned key", loopback, []*cert{pinned}, leaf(nil, serial("\x02")))
	// The longer chain takes more than 100 signature checks.
	for _, length := range []int{12, 13} {
		chain := build(append(slices.Repeat([]option{named("same")}, length+1), plain)...)
		judge(fmt.Sprint(length, " intermediates of one name"), loopback, chain[length+1:], chain[:length+1]...)
	}
}

func randomChains(count int, seed int64) {
	random := rand.New(rand.NewSource(seed))
	pick := func(list ...string) string { return list[random.Intn(len(list))] }
	anyTrait := func() option { return traits[random.Intn(len(traits))].apply }
	sometimes := func(o option) option { return []option{o, plain, plain}[random.Intn(3)] }
	themes := []func() option{
		func() option { return sometimes(anyTrait()) },
		func() option {
			k := kinds[random.Intn(len(kinds))]
			allow, deny := permitted(k.base(pick(k.bases...))), excluded(k.base(pick(k.bases...)))
			limit := []option{constraints(allow), constraints(deny), constraints(allow, deny)}[random.Intn(3)]
			return all(sometimes(limit), names(k.name(pick(k.names...))))
		},
		func() option {
			id := func() string { return pick("1.2.1", "1.2.1", "1.2.2", anyPolicy) }
			limits := all(sometimes(policyLimits(random.Intn(4), random.Intn(3))), sometimes(inhibitAny(random.Intn(3))))
			return all(policy(id()), sometimes(mapping(id(), id())), limits, sometimes(named("same")))
		},
	}
	for number := range count {
		levels := make([]option, 2+random.Intn(4))
		for at := range levels {
			levels[at] = themes[number%len(themes)]()
		}
		line(fmt.Sprint("random ", number), levels...)
	}
}
