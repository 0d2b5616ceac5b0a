package main

// This file decides the contents of one certificate.

import (
	"bytes"
	"crypto"
	"net/netip"
	"slices"
	"time"
)

const (
	subjectKeyID      = "2.5.29.14"
	keyUsage          = "2.5.29.15"
	alternativeNames  = "2.5.29.17"
	basicConstraints  = "2.5.29.19"
	nameConstraints   = "2.5.29.30"
	policies          = "2.5.29.32"
	policyMappings    = "2.5.29.33"
	authorityKeyID    = "2.5.29.35"
	policyConstraints = "2.5.29.36"
	extendedKeyUsage  = "2.5.29.37"
	inhibitAnyPolicy  = "2.5.29.54"

	anyPolicy = "2.5.29.32.0"
	uuidOID   = "2.25.329800735698586629295641978511506172918"
	day       = 24 * time.Hour
)

var hosts = []string{
	"etcd.a.test", "ETCD.A.test", "etcd.a.test.", "a.test", "x.etcd.a.test", "b.a.test", "under_score.a.test",
	"dash-.a.test", "leaf", "10.0.0.1", "10.0.0.1", "::ffff:10.0.0.1", "fd00::1", "192.0.2.1", "10.0.0.1.",
}

func email(value string) []byte { return text(tagContext|1, value) }
func dns(value string) []byte   { return text(tagContext|2, value) }
func uri(value string) []byte   { return text(tagContext|6, value) }

// ip encodes an address, or an address and a mask.
func ip(values ...string) []byte {
	var parts [][]byte
	for _, value := range values {
		parts = append(parts, netip.MustParseAddr(value).AsSlice())
	}
	return tlv(tagContext|7, parts...)
}

var (
	directoryName = tlv(tagConstructed|4, sequence(attribute("2.5.4.10", text(tagUTF8, "org"))))
	otherName     = tlv(tagConstructed, oid("1.3.6.1.4.1.311.20.2.3"), tlv(tagConstructed, text(tagUTF8, "a@b")))
	hostNames     = [][]byte{
		dns("etcd.a.test"), dns("Etcd.A.TEST"), dns("*.a.test"), dns("*.A.test"), dns("a.test"), dns("*.test"),
		dns("*"), dns("e*.a.test"), dns("*.*.test"), dns("etcd.a.test."), dns("*.etcd.a.test"), dns("10.0.0.1"),
		dns(""), dns("b.test"), dns("ba.test"), ip("10.0.0.1"), ip("10.1.0.1"), ip("fd00::1"),
	}
	otherNames = [][]byte{
		email("me@a.test"), email("Me@A.test"), email(`"me"@a.test`), email("you@x.a.test"), email("me@b.test"),
		email("nobody"), email("a..b@a.test"), uri("spiffe://a.test/ns/x"), uri("https://u@X.a.test:8443/?q"),
		uri("https://b.test"), uri("https://10.0.0.1/"), uri("https://[::1]:1/"), uri("urn:a.test"), uri("/path"),
		directoryName, otherName, tlv(tagContext|8, []byte{42, 3}),
	}
	malformedNames = [][]byte{
		dns("é.test"), dns("\xff"), email("é@a.test"), uri("https://a..test"), uri("https://a.test:port"), uri(":"),
		uri("https://a b"), uri("https://a.test/%"), tlv(tagContext|7, []byte{1, 2, 3}),
	}
	rules = [][]byte{
		dns("a.test"), dns("A.Test"), dns(".a.test"), dns("test"), dns("etcd.a.test"), dns("x.a.test"), dns("b.test"),
		dns(""), email("a.test"), email(".a.test"), email("me@A.test"), email(""), uri("a.test"), uri(".a.test"),
		uri(""), ip("10.0.0.0", "255.0.0.0"), ip("10.0.0.0", "255.255.0.0"), ip("0.0.0.0", "0.0.0.0"),
		ip("::", "::"), ip("fd00::", "ff00::"), ip("192.0.2.0", "255.255.255.128"), directoryName,
	}
	malformedRules = [][]byte{
		dns("a.test."), dns("."), dns("a b"), dns("\xff"), email("@a.test"), uri("10.0.0.1"), ip("10.0.0.0"),
		ip("10.0.0.0", "255.0.255.0"),
	}
)

func (g *generator) name(common string) []byte {
	var other []byte
	if g.varies("encoding", 0.25) {
		other = attribute(pick(g, "2.5.4.10", "2.5.4.3", "1.2.840.113549.1.9.1"), pick(g,
			text(tagPrintable, "A & *"), text(tagUTF8, "Müller"), text(tagUTF8, ""), text(0x14, "M\xfcller"),
			text(0x16, "a@b"), text(0x1e, "\x00a\x00\x00"), text(0x12, "1 2"), text(tagPrintable, "a"),
			pick(g, text(tagPrintable, "a_b"), text(tagUTF8, "\xff"), text(0x1e, "a"))))
	}
	return sequence(other, attribute("2.5.4.3", text(tagUTF8, common)))
}

func (g *generator) template(subject, issuer entity) template {
	return template{
		version: 3, serial: integer(1 + g.IntN(1<<30)), signing: signing{hash: crypto.SHA256},
		issuer: issuer.name, subject: subject.name, keyInfo: subject.key.info,
		from: date(time.Now().Add(-day)), until: date(time.Now().Add(day)),
	}
}

func (g *generator) issue(subject, issuer entity, isCA bool) []byte {
	t := g.template(subject, issuer)
	add := func(id string, value []byte) { t.extensions = append(t.extensions, extension(id, g.coin(), value)) }
	g.addAuthority(add, isCA)
	g.addNames(add, isCA)
	g.addPolicies(add, isCA)
	if g.coin() {
		t.extensions = append(t.extensions, extension(subjectKeyID, false, tlv(tagOctets, subject.key.id)))
	}
	if g.coin() {
		id := pick(g, issuer.key.id, issuer.key.id, []byte("wrong"))
		t.extensions = append(t.extensions, extension(authorityKeyID, false, sequence(tlv(tagContext, id))))
	}
	if g.varies("authority", 0.04) {
		t.until = date(time.Now().Add(-day / 2))
	} else if g.varies("authority", 0.04) {
		t.from = date(time.Now().Add(day / 2))
	}
	if g.varies("authority", 0.1) {
		t.version, t.extensions = pick(g, 1, 1, 2), pick(g, nil, nil, t.extensions)
	}
	if g.varies("algorithms", 0.8) {
		t.signing = signing{hash: pick(g, crypto.SHA256, crypto.SHA384, crypto.SHA512), oddParameters: g.IntN(5) == 0}
		if g.IntN(8) == 0 {
			t.signing.hash = pick(g, crypto.SHA1, crypto.SHA224)
		}
		t.signing.saltLength = pick(g, 0, 0, t.signing.hash.Size(), t.signing.hash.Size(), 20)
	}
	if g.varies("encoding", 0.45) {
		g.encodeOddly(&t)
	}
	g.Shuffle(len(t.extensions), func(i, j int) { t.extensions[i], t.extensions[j] = t.extensions[j], t.extensions[i] })
	der := t.sign(issuer.key)
	if g.varies("algorithms", 0.04) {
		der[len(der)-1] ^= 1
	}
	return der
}

// addAuthority adds basic constraints and key usages.
func (g *generator) addAuthority(add func(string, []byte), isCA bool) {
	var length []byte
	if g.varies("authority", 0.35) {
		length = integer(g.IntN(4))
	}
	if g.varies("authority", 0.05) || (!isCA && g.IntN(8) == 0) {
		isCA = !isCA
	}
	if isCA && !g.varies("authority", 0.04) {
		add(basicConstraints, sequence(boolean[true], length))
	} else if g.coin() {
		add(basicConstraints, sequence(pick(g, nil, boolean[false]), length))
	}
	if g.varies("usage", 0.3) {
		// These are keyCertSign with and without other bits, no bits, digitalSignature and decipherOnly.
		add(keyUsage, tlv(0x03, pick(g, []byte{2, 4}, []byte{1, 0x86}, []byte{0, 0x84, 0}, []byte{0}, []byte{0, 0},
			[]byte{7, 0x80}, []byte{7, 0, 0x80})))
	}
	if g.varies("usage", 0.45) {
		server, client := oid("1.3.6.1.5.5.7.3.1"), oid("1.3.6.1.5.5.7.3.2")
		add(extendedKeyUsage, sequence(some(g, 4, server, server, client, client, oid("2.5.29.37.0"), nil,
			oid("1.3.6.1.5.5.7.3.3"), oid("2.16.840.1.113730.4.1"), oid("1.2.3.4"))...))
	}
}

// addNames adds alternative names and name constraints.
func (g *generator) addNames(add func(string, []byte), isCA bool) {
	var names [][]byte
	if !isCA && !g.varies("hosts", 0.8) {
		names = [][]byte{dns("etcd.a.test")}
	}
	if !isCA && g.varies("hosts", 0.95) {
		names = append(names, some(g, 8, hostNames...)...)
	}
	if (!isCA && g.varies("constraints", 0.8)) || g.varies("constraints", 0.1) || g.varies("shape", 0.1) {
		names = append(names, some(g, 2, slices.Concat(hostNames, otherNames)...)...)
	}
	if g.varies("encoding", 0.03) {
		names = append(names, pick(g, malformedNames...))
	}
	if len(names) > 0 || g.varies("encoding", 0.03) {
		add(alternativeNames, sequence(names...))
	}
	if !g.varies("constraints", 0.55) {
		return
	}
	var lists [2][]byte
	for _, which := range some(g, 2, 0, 1) {
		var subtrees [][]byte
		for _, rule := range some(g, 3, rules...) {
			subtrees = append(subtrees, sequence(rule))
		}
		if g.IntN(40) == 0 {
			subtrees = pick(g, nil, append(subtrees, sequence(pick(g, malformedRules...))),
				append(subtrees, sequence()))
		}
		lists[which] = tlv(tagConstructed|byte(which), subtrees...)
	}
	add(nameConstraints, sequence(lists[:]...))
}

func (g *generator) addPolicies(add func(string, []byte), isCA bool) {
	named := []string{"1.2.3.1", "1.2.3.2", uuidOID}
	if g.varies("policies", 0.93) {
		var list [][]byte
		for _, id := range some(g, 3, append(named, anyPolicy)...) {
			qualifiers := sequence(sequence(oid("1.3.6.1.5.5.7.2.1"), text(0x16, "https://a.test/cps")))
			list = append(list, sequence(oid(id), pick(g, nil, qualifiers)))
		}
		if g.IntN(100) == 0 {
			list = pick(g, nil, append(list, list[0]))
		}
		add(policies, sequence(list...))
	}
	if g.varies("policies", 0.3) {
		var list [][]byte
		if g.IntN(12) == 0 {
			named = append(named, anyPolicy)
		}
		for range 1 + g.IntN(3) {
			list = append(list, sequence(oid(pick(g, named...)), oid(pick(g, named...))))
		}
		add(policyMappings, sequence(list...))
	}
	if g.varies("policies", 0.5) {
		skip := func(tag byte) []byte { return tlv(tagContext|tag, []byte{pick[byte](g, 0, 0, 1, 2, 3)}) }
		add(policyConstraints, sequence(pick(g, skip(0), skip(0), nil), pick(g, skip(1), nil)))
	}
	if isCA && g.varies("policies", 0.3) {
		add(inhibitAnyPolicy, integer(g.IntN(3)))
	}
}

// encodeOddly applies one encoding that is unusual or invalid.
func (g *generator) encodeOddly(t *template) {
	add := func(id string, critical bool, value []byte) {
		t.extensions = append(t.extensions, extension(id, critical, value))
	}
	location := uri("http://a.test/ca")
	switch g.IntN(11) {
	case 0:
		t.serial = tlv(tagInteger, pick(g, []byte{0}, bytes.Repeat([]byte{1}, 40), []byte{0, 0x80},
			[]byte{0x80}, []byte{0, 1}))
	case 1:
		t.from = pick(g, date(time.Time{}), date(time.Unix(0, 0)),
			text(0x17, "500101000000Z"), text(0x17, "490101000000Z"))
	case 2:
		t.until = pick(g, text(0x18, "99991231235959Z"), text(0x18, "20491231235959Z"), text(0x17, "4912312359Z"),
			text(0x17, "491230000000+0100"), text(0x17, "991231235959Z"))
	case 3:
		t.uniques = slices.Concat(pick(g, nil, tlv(tagContext|1, []byte{0, 1})), tlv(tagContext|2, []byte{0, 2}))
	case 4:
		add(pick(g, "1.2.3.4.5", "2.5.29.18", "2.16.840.1.113730.1.1", "1.3.6.1.4.1.11129.2.4.2"), g.IntN(3) == 0, null)
	case 5:
		point := sequence(tlv(tagConstructed, tlv(tagConstructed, pick(g, location, directoryName))))
		add("2.5.29.31", g.coin(), pick(g, sequence(point), sequence(point), sequence(), null))
	case 6:
		add("1.3.6.1.5.5.7.1.1", g.IntN(4) == 0, sequence(sequence(oid("1.3.6.1.5.5.7.48.2"), location)))
	case 7:
		if len(t.extensions) > 0 {
			t.extensions = append(t.extensions, pick(g, nil, t.extensions[0]))
		}
	case 8:
		add(pick(g, subjectKeyID, keyUsage, extendedKeyUsage, nameConstraints, policies, policyMappings,
			policyConstraints, authorityKeyID, inhibitAnyPolicy), false, pick(g, null, sequence()))
	case 9:
		add(authorityKeyID, g.IntN(4) == 0, sequence(tlv(tagConstructed|1, directoryName),
			tlv(tagContext|2, []byte{1})))
	case 10:
		t.version = pick(g, 3, 3, 4)
	}
}
