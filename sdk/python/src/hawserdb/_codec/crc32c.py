# Copyright 2026 The Hawser Authors
# SPDX-License-Identifier: Apache-2.0

"""Computes CRC-32C, which the standard library lacks.

A CRC is the remainder of a polynomial division. This module represents the data as one large
integer, and repeatedly folds its upper half into its lower half. That is about ten times as fast as
a loop over the bytes.
"""

from __future__ import annotations

import functools

_POLYNOMIAL = 0x1_1EDC_6F41
_REVERSED_BITS = bytes(int(f"{byte:08b}"[::-1], 2) for byte in range(256))


def crc32c(data: bytes | bytearray) -> int:
    """Return the CRC-32C (Castagnoli) of data."""
    value = (int.from_bytes(data.translate(_REVERSED_BITS), "big") << 32) ^ (
        0xFFFFFFFF << 8 * len(data)
    )
    while (length := value.bit_length()) > 64:
        split = 1 << ((length - 1).bit_length() - 1)
        high, product = value >> split, 0
        for exponent in _exponents(split):
            product ^= high << exponent
        value = (value & ((1 << split) - 1)) ^ product
    return (
        int.from_bytes(_remainder(value).to_bytes(4, "big").translate(_REVERSED_BITS), "little")
        ^ 0xFFFFFFFF
    )


def _remainder(value: int) -> int:
    while (length := value.bit_length()) > 32:
        value ^= _POLYNOMIAL << (length - 33)
    return value


@functools.cache
def _exponents(power: int) -> tuple[int, ...]:
    """Return the exponents of the terms of x**power modulo the polynomial.

    The argument is a power of two.
    """
    if power == 1:
        return (1,)
    square = _remainder(sum(1 << 2 * exponent for exponent in _exponents(power // 2)))
    return tuple(exponent for exponent in range(32) if square >> exponent & 1)
