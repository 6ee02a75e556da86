# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""The spelling in which the cluster stores names, prefixes and tags."""

import re
import unicodedata

# These ranges contain every character that takes part in normalization in Unicode 15, and no
# character that a later version has added. They must not change.
_UNICODE_15 = (
    r"\u003b-\u0374\u037e\u0385-\u038a\u038c\u038e-\u03a1\u03a5-\u04f9\u0591-\u05c7\u05d0-\u05ea"
    r"\u05f2\u0610-\u06ed\u0711-\u074a\u07eb-\u07f3\u07fd-\u082d\u0859-\u085b\u0898-\u095f"
    r"\u09a1-\u09a2\u09af\u09bc-\u09be\u09c7\u09cb-\u09cd\u09d7\u09dc-\u09dd\u09df\u09fe"
    r"\u0a16-\u0a1c\u0a2b\u0a32-\u0a33\u0a36\u0a38\u0a3c\u0a4d\u0a59-\u0a5b\u0a5e\u0abc\u0acd"
    r"\u0b21-\u0b22\u0b3c-\u0b3e\u0b47-\u0b48\u0b4b-\u0b4d\u0b56-\u0b57\u0b5c-\u0b5d\u0b92-\u0b94"
    r"\u0bbe\u0bc6-\u0bc7\u0bca-\u0bcd\u0bd7\u0c3c\u0c46-\u0c48\u0c4d\u0c55-\u0c56\u0cbc-\u0cc2"
    r"\u0cc6-\u0cc8\u0cca-\u0ccd\u0cd5-\u0cd6\u0d3b-\u0d3e\u0d46-\u0d47\u0d4a-\u0d4d\u0d57\u0dca"
    r"\u0dcf\u0dd9-\u0ddf\u0e38-\u0e3a\u0e48-\u0e4b\u0eb8-\u0eba\u0ec8-\u0ecb\u0f18-\u0f43"
    r"\u0f4c-\u0f69\u0f71-\u0f93\u0f9c-\u0fb9\u0fc6\u1025-\u108d\u1100-\u11c2\u135d-\u135f"
    r"\u1714-\u1715\u1734\u17d2-\u17dd\u18a9\u1939-\u193b\u1a17-\u1a18\u1a60-\u1a7c\u1a7f"
    r"\u1ab0-\u1ace\u1b05-\u1b44\u1b6b-\u1b73\u1baa-\u1bf3\u1c37\u1cd0-\u1cf9\u1dc0-\u1f15"
    r"\u1f18-\u1f1d\u1f20-\u1f45\u1f48-\u1f4d\u1f50-\u1f57\u1f59\u1f5b\u1f5d\u1f5f-\u1f7d"
    r"\u1f80-\u1fb4\u1fb6-\u1fc4\u1fc6-\u1fd3\u1fd6-\u1fdb\u1fdd-\u1fef\u1ff2-\u1ff4\u1ff6-\u1ffe"
    r"\u2000-\u2003\u20d0-\u20f0\u2126-\u212b\u2190-\u232a\u2adc-\u2add\u2cef-\u2cf1\u2d7f"
    r"\u2de0-\u2dff\u3008-\u302f\u3046-\u3094\u3099-\u30fe\u349e-\u9f9c\ua66f-\ua6f1\ua806-\ua82c"
    r"\ua8c4\ua8e0-\ua953\ua9b3-\ua9c0\uaab0-\uaac1\uaaf6\uabed\uac00-\ud7a3\uf900-\ufa6d"
    r"\ufa70-\ufad9\ufb1d-\ufb36\ufb38-\ufb3c\ufb3e\ufb40-\ufb41\ufb43-\ufb44\ufb46-\ufb4e"
    r"\ufe20-\ufe2f\U000101fd\U000102e0\U00010376-\U0001037a\U00010a0d-\U00010a0f"
    r"\U00010a38-\U00010a3a\U00010a3f\U00010ae5-\U00010ae6\U00010d24-\U00010d27"
    r"\U00010eab-\U00010eac\U00010efd-\U00010eff\U00010f46-\U00010f50\U00010f82-\U00010f85"
    r"\U00011046\U00011070\U0001107f-\U000110ba\U00011100-\U00011134\U00011173"
    r"\U000111c0-\U000111ca\U00011235-\U00011236\U000112e9-\U000112ea\U0001133b-\U0001133e"
    r"\U00011347\U0001134b-\U0001134d\U00011357\U00011366-\U0001136c\U00011370-\U00011374"
    r"\U00011442-\U00011446\U0001145e\U000114b0-\U000114c3\U000115af\U000115b8-\U000115c0"
    r"\U0001163f\U000116b6-\U000116b7\U0001172b\U00011839-\U0001183a\U00011930-\U00011935"
    r"\U00011938\U0001193d-\U00011943\U000119e0\U00011a34-\U00011a47\U00011a99\U00011c3f"
    r"\U00011d42-\U00011d45\U00011d97\U00011f41-\U00011f42\U00016af0-\U00016af4"
    r"\U00016b30-\U00016b36\U00016ff0-\U00016ff1\U0001bc9e\U0001d157-\U0001d1c0"
    r"\U0001d242-\U0001d244\U0001e000-\U0001e006\U0001e008-\U0001e018\U0001e01b-\U0001e021"
    r"\U0001e023-\U0001e024\U0001e026-\U0001e02a\U0001e08f\U0001e130-\U0001e136\U0001e2ae"
    r"\U0001e2ec-\U0001e2ef\U0001e4ec-\U0001e4ef\U0001e8d0-\U0001e8d6\U0001e944-\U0001e94a"
    r"\U00020122-\U0002a600\U0002f800-\U0002fa1d"
)


def normalize(text: str) -> str:
    """Return text in normal form C as Unicode 15 defines it, whichever tables Python has."""
    if unicodedata.is_normalized("NFC", text):
        return text
    return re.sub(f"[{_UNICODE_15}]+", lambda run: unicodedata.normalize("NFC", run[0]), text)
