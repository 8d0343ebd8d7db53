"""Download a small open chat model, and convert it to llama.cpp's format: `download.py FILE`.

The model's makers publish this size without a GGUF file, and llama.cpp's own converter needs
PyTorch. This one knows only this model. It runs in the environment that `.ci/chat-model` creates.
"""

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import gguf
import numpy as np
from huggingface_hub import hf_hub_download

MODEL = "HuggingFaceTB/SmolLM2-135M-Instruct"  # Apache License 2.0
REVISION = "12fd25f77366fa6b3b4b768ec3050bf629380bac"


def read_tensors(path):
    """Yield the names and values of a safetensors file, whose bfloat16 NumPy does not know."""
    data = np.memmap(path, mode="r")
    start = 8 + int.from_bytes(data[:8], "little")
    header = json.loads(bytes(data[8:start]))
    header.pop("__metadata__", None)
    for name, entry in header.items():
        assert entry["dtype"] == "BF16", entry
        first, end = entry["data_offsets"]
        upper_halves = data[start + first : start + end].view("<u2").astype(np.uint32)
        yield name, (upper_halves << 16).view(np.float32).reshape(entry["shape"])


def add_tensors(writer, path, config):
    names = gguf.get_tensor_name_map(gguf.MODEL_ARCH.LLAMA, config["num_hidden_layers"])
    head_size = config["hidden_size"] // config["num_attention_heads"]
    for name, values in read_tensors(path):
        tensor = values
        if name.endswith(("q_proj.weight", "k_proj.weight")):
            # llama.cpp rotates adjacent rows of a head, where the source pairs its two halves.
            halves = values.reshape(-1, 2, head_size // 2, values.shape[1])
            tensor = halves.swapaxes(1, 2).reshape(values.shape)
        kind = gguf.GGMLQuantizationType["Q8_0" if tensor.ndim > 1 else "F32"]
        own_name = names.get_name(name, try_suffixes=(".weight",))
        writer.add_tensor(own_name, gguf.quantize(tensor, kind), raw_dtype=kind)


def add_architecture(writer, config):
    writer.add_block_count(config["num_hidden_layers"])
    writer.add_context_length(config["max_position_embeddings"])
    writer.add_embedding_length(config["hidden_size"])
    writer.add_feed_forward_length(config["intermediate_size"])
    writer.add_head_count(config["num_attention_heads"])
    writer.add_head_count_kv(config["num_key_value_heads"])
    writer.add_layer_norm_rms_eps(config["rms_norm_eps"])
    writer.add_rope_freq_base(config["rope_theta"])
    writer.add_bos_token_id(config["bos_token_id"])
    writer.add_eos_token_id(config["eos_token_id"])


def add_tokenizer(writer, tokenizer, settings):
    vocabulary = tokenizer["model"]["vocab"]
    tokens = sorted(vocabulary, key=vocabulary.get)
    special = {token["content"] for token in tokenizer["added_tokens"]}
    kinds = gguf.TokenType
    writer.add_tokenizer_model("gpt2")
    writer.add_tokenizer_pre("smollm")
    writer.add_token_list(tokens)
    writer.add_token_types([kinds.CONTROL if one in special else kinds.NORMAL for one in tokens])
    writer.add_token_merges(tokenizer["model"]["merges"])
    writer.add_add_bos_token(False)
    writer.add_chat_template(settings["chat_template"])


def main(target):
    with TemporaryDirectory(dir=target.parent) as folder:

        def download(name):
            return Path(hf_hub_download(MODEL, name, revision=REVISION, local_dir=folder))

        config, tokenizer, settings = (
            json.loads(download(f"{name}.json").read_bytes())
            for name in ("config", "tokenizer", "tokenizer_config")
        )
        written = Path(folder, target.name)
        writer = gguf.GGUFWriter(written, "llama")
        add_architecture(writer, config)
        add_tokenizer(writer, tokenizer, settings)
        add_tensors(writer, download("model.safetensors"), config)
        writer.write_header_to_file()
        writer.write_kv_data_to_file()
        writer.write_tensors_to_file()
        writer.close()
        written.replace(target)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
