//! Tests streams and the gate, and generates values for the logs' tests.

use cetera_rng::Rng;

use super::*;

pub(crate) fn random(rng: &mut Rng, len: usize) -> Vec<u8> {
    (0..len).map(|_| rng.next_u64() as u8).collect()
}

/// Returns text that shrinks to about half on its own, and differs in a few bytes from other text of its `family`.
pub(crate) fn similar(rng: &mut Rng, family: u64, len: usize) -> Vec<u8> {
    let mut words = Rng::new(family);
    let fields = std::iter::repeat_with(|| format!("metadata.name={:x};", words.next_u64() >> 32).into_bytes());
    let mut value: Vec<u8> = fields.flatten().take(len).collect();
    for _ in 0..len.min(3) {
        value[rng.below(len as u64) as usize] = b'A' + rng.below(26) as u8;
    }
    value
}

/// Returns a value of any kind, sometimes with a length close to a limit of the encodings.
pub(crate) fn any(rng: &mut Rng) -> Vec<u8> {
    let len = match rng.below(100) {
        0 => (256 << 10) - 20 + rng.below(40),
        1 => (64 << 10) - 20 + rng.below(40),
        2..20 => rng.below(300),
        _ => rng.within(1_000, 2_000),
    } as usize;
    match rng.below(8) {
        0 => random(rng, len),
        1 => vec![0; len],
        2 => random(&mut Rng::new(0), len),
        family => similar(rng, family % 2, len),
    }
}

fn compress(compressor: &mut Compressor, data: &[u8]) -> Vec<u8> {
    let mut block = Vec::new();
    compressor.compress(data.chunks(1 + data.len() / 3), &mut block).unwrap();
    block
}

fn decompress(decompressor: &mut Decompressor, block: &[u8]) -> Option<Vec<u8>> {
    let (block, mut data) = (Block::parse(block)?, Vec::new());
    let done = decompressor.decompress(block, |piece| data.extend_from_slice(piece));
    assert!(data.len() <= block.decoded_len);
    done.map(|()| data)
}

#[test]
fn streams_round_trip_across_restarts_and_beyond_the_window() {
    let (mut rng, mut compressor, mut decompressor) = (Rng::new(1), Compressor::default(), Decompressor::default());
    for step in 0..3_000 {
        if step < 300 && rng.chance(5) {
            compress(&mut compressor, &any(&mut rng));
            compressor.restart();
        }
        let data = if step % 500 == 7 { similar(&mut rng, step, 128 << 10) } else { any(&mut rng) };
        assert!(decompress(&mut decompressor, &compress(&mut compressor, &data)) == Some(data), "step {step}");
    }
}

#[test]
fn a_changed_block_never_decodes_to_other_data() {
    let data = similar(&mut Rng::new(2), 0, 600);
    let block = compress(&mut Compressor::default(), &data);
    let mut decompressor = Decompressor::default();
    for bit in 0..8 * block.len() {
        let mut changed = block.clone();
        changed[bit / 8] ^= 1 << (bit % 8);
        assert!(decompress(&mut decompressor, &changed).is_none_or(|found| found == data), "bit {bit}");
        assert_eq!(decompress(&mut decompressor, &block[..bit / 8]), None);
    }
}

#[test]
fn a_block_is_rejected_without_its_predecessor() {
    let (mut rng, mut compressor, mut decompressor) = (Rng::new(3), Compressor::default(), Decompressor::default());
    let blocks = [0, 1, 1].map(|family| compress(&mut compressor, &similar(&mut rng, family, 2_000)));
    assert!(blocks[2].len() < 200);
    let decodes = [1, 0, 2, 1].map(|at| decompress(&mut decompressor, &blocks[at]).is_some());
    assert_eq!(decodes, [false, true, false, false]);
}

#[test]
fn the_gate_backs_off_from_random_data_without_skipping_text() {
    let (mut rng, mut gate, mut attempts) = (Rng::new(4), Gate::default(), 0);
    for _ in 0..1_000 {
        if gate.admits(random(&mut rng, 1_000).chunks(99), 1_000) {
            gate.record(1_000, 1_010);
            attempts += 1;
        }
        assert!(gate.admits(similar(&mut rng, 0, 1_000).chunks(99), 1_000));
        gate.record(1_000, 100);
    }
    assert!((5..15).contains(&attempts), "{attempts}");
    let repeated = random(&mut rng, 1_000);
    assert!((0..256).any(|_| gate.admits([&repeated[..]], 1_000)));
    gate.record(1_000, 100);
    assert!(gate.admits([&repeated[..]], 1_000));
}
