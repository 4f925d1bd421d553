import type { Command, CommandContext } from "../commands/command";
import { commandStrings } from "../commands/strings";
import { hasLayers, layerOf, LAYERS, setLayer, showNextLayer, TOPOLOGY } from "./choice";
import { layerStrings } from "./strings";

export function commands({ session }: CommandContext): Command[] {
  const group = commandStrings.groups.map;
  const chosen = layerOf(session);
  const show = (layer: string): void => {
    session.go.openTopology(TOPOLOGY);
    session.go.setMode("map");
    setLayer(session, layer);
  };
  return [
    {
      id: "layer-next",
      title: layerStrings.next,
      group,
      keys: ["n"],
      isDisabled: !hasLayers(session) || session.mode !== "map",
      run: () => showNextLayer(session),
    },
    ...LAYERS.map((layer) => ({
      id: `layer=${layer}`,
      title: layerStrings.layers[layer].command,
      words: layerStrings.layers[layer].hint,
      group,
      isChosen: layer !== "" && layer === chosen,
      isDisabled: layer === "" && chosen === "",
      run: () => show(layer),
    })),
  ];
}
