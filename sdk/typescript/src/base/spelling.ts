// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// The spelling in which the cluster stores names, prefixes and tags.

// These ranges contain every character that takes part in normalization in Unicode 15, and no
// character that a later version has added. They must not change.
const unicode15 = [
  String.raw`\u003b-\u0374\u037e\u0385-\u038a\u038c\u038e-\u03a1\u03a5-\u04f9\u0591-\u05c7\u05d0-\u05ea\u05f2\u0610-\u06ed`,
  String.raw`\u0711-\u074a\u07eb-\u07f3\u07fd-\u082d\u0859-\u085b\u0898-\u095f\u09a1-\u09a2\u09af\u09bc-\u09be\u09c7`,
  String.raw`\u09cb-\u09cd\u09d7\u09dc-\u09dd\u09df\u09fe\u0a16-\u0a1c\u0a2b\u0a32-\u0a33\u0a36\u0a38\u0a3c\u0a4d`,
  String.raw`\u0a59-\u0a5b\u0a5e\u0abc\u0acd\u0b21-\u0b22\u0b3c-\u0b3e\u0b47-\u0b48\u0b4b-\u0b4d\u0b56-\u0b57\u0b5c-\u0b5d`,
  String.raw`\u0b92-\u0b94\u0bbe\u0bc6-\u0bc7\u0bca-\u0bcd\u0bd7\u0c3c\u0c46-\u0c48\u0c4d\u0c55-\u0c56\u0cbc-\u0cc2`,
  String.raw`\u0cc6-\u0cc8\u0cca-\u0ccd\u0cd5-\u0cd6\u0d3b-\u0d3e\u0d46-\u0d47\u0d4a-\u0d4d\u0d57\u0dca\u0dcf\u0dd9-\u0ddf`,
  String.raw`\u0e38-\u0e3a\u0e48-\u0e4b\u0eb8-\u0eba\u0ec8-\u0ecb\u0f18-\u0f43\u0f4c-\u0f69\u0f71-\u0f93\u0f9c-\u0fb9\u0fc6`,
  String.raw`\u1025-\u108d\u1100-\u11c2\u135d-\u135f\u1714-\u1715\u1734\u17d2-\u17dd\u18a9\u1939-\u193b\u1a17-\u1a18`,
  String.raw`\u1a60-\u1a7c\u1a7f\u1ab0-\u1ace\u1b05-\u1b44\u1b6b-\u1b73\u1baa-\u1bf3\u1c37\u1cd0-\u1cf9\u1dc0-\u1f15`,
  String.raw`\u1f18-\u1f1d\u1f20-\u1f45\u1f48-\u1f4d\u1f50-\u1f57\u1f59\u1f5b\u1f5d\u1f5f-\u1f7d\u1f80-\u1fb4\u1fb6-\u1fc4`,
  String.raw`\u1fc6-\u1fd3\u1fd6-\u1fdb\u1fdd-\u1fef\u1ff2-\u1ff4\u1ff6-\u1ffe\u2000-\u2003\u20d0-\u20f0\u2126-\u212b`,
  String.raw`\u2190-\u232a\u2adc-\u2add\u2cef-\u2cf1\u2d7f\u2de0-\u2dff\u3008-\u302f\u3046-\u3094\u3099-\u30fe\u349e-\u9f9c`,
  String.raw`\ua66f-\ua6f1\ua806-\ua82c\ua8c4\ua8e0-\ua953\ua9b3-\ua9c0\uaab0-\uaac1\uaaf6\uabed\uac00-\ud7a3\uf900-\ufa6d`,
  String.raw`\ufa70-\ufad9\ufb1d-\ufb36\ufb38-\ufb3c\ufb3e\ufb40-\ufb41\ufb43-\ufb44\ufb46-\ufb4e\ufe20-\ufe2f\u{101fd}`,
  String.raw`\u{102e0}\u{10376}-\u{1037a}\u{10a0d}-\u{10a0f}\u{10a38}-\u{10a3a}\u{10a3f}\u{10ae5}-\u{10ae6}`,
  String.raw`\u{10d24}-\u{10d27}\u{10eab}-\u{10eac}\u{10efd}-\u{10eff}\u{10f46}-\u{10f50}\u{10f82}-\u{10f85}\u{11046}`,
  String.raw`\u{11070}\u{1107f}-\u{110ba}\u{11100}-\u{11134}\u{11173}\u{111c0}-\u{111ca}\u{11235}-\u{11236}`,
  String.raw`\u{112e9}-\u{112ea}\u{1133b}-\u{1133e}\u{11347}\u{1134b}-\u{1134d}\u{11357}\u{11366}-\u{1136c}`,
  String.raw`\u{11370}-\u{11374}\u{11442}-\u{11446}\u{1145e}\u{114b0}-\u{114c3}\u{115af}\u{115b8}-\u{115c0}\u{1163f}`,
  String.raw`\u{116b6}-\u{116b7}\u{1172b}\u{11839}-\u{1183a}\u{11930}-\u{11935}\u{11938}\u{1193d}-\u{11943}\u{119e0}`,
  String.raw`\u{11a34}-\u{11a47}\u{11a99}\u{11c3f}\u{11d42}-\u{11d45}\u{11d97}\u{11f41}-\u{11f42}\u{16af0}-\u{16af4}`,
  String.raw`\u{16b30}-\u{16b36}\u{16ff0}-\u{16ff1}\u{1bc9e}\u{1d157}-\u{1d1c0}\u{1d242}-\u{1d244}\u{1e000}-\u{1e006}`,
  String.raw`\u{1e008}-\u{1e018}\u{1e01b}-\u{1e021}\u{1e023}-\u{1e024}\u{1e026}-\u{1e02a}\u{1e08f}\u{1e130}-\u{1e136}`,
  String.raw`\u{1e2ae}\u{1e2ec}-\u{1e2ef}\u{1e4ec}-\u{1e4ef}\u{1e8d0}-\u{1e8d6}\u{1e944}-\u{1e94a}\u{20122}-\u{2a600}`,
  String.raw`\u{2f800}-\u{2fa1d}`,
];
const runs = new RegExp(`[${unicode15.join("")}]+`, "gu");

/** Returns text in normal form C as Unicode 15 defines it, whichever tables the runtime has. */
export function normalize(text: string): string {
  return text.replace(runs, (run) => run.normalize());
}
