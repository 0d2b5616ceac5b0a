/** Holds the labels for Kubernetes objects. */
import { computed } from "@preact/signals";
import { language } from "../../words";

const en = {
  managedFields: "Show managed fields",
  noSchema: "The Kubernetes schema could not be loaded, so fields are shown by number.",
  encrypted: "The Kubernetes API server encrypted this value. Use kubectl to read it.",
  corrupt: "This Kubernetes object cannot be decoded. It may be truncated or corrupt.",
  sameFields: "The displayed fields are the same, but the stored bytes differ.",
  showYaml: "Show YAML",
  compacted: "This revision has been compacted. Open the key to see its current value.",
};

const zh: typeof en = {
  managedFields: "显示托管字段",
  noSchema: "无法加载 Kubernetes 结构定义，字段按编号显示。",
  encrypted: "此值已由 Kubernetes API 服务器加密，请使用 kubectl 读取。",
  corrupt: "无法解码此 Kubernetes 对象，它可能已被截断或损坏。",
  sameFields: "显示的字段相同，但存储的字节不同。",
  showYaml: "查看 YAML",
  compacted: "此修订版本已被压缩。请打开该键查看当前值。",
};

export const kubernetesWords = computed(() => ({ en, zh })[language.value]);
