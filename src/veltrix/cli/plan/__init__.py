"""`veltrix plan`: predicts whether a deployment can handle the rush when ticket sales open."""
