"""The module that pickled results of 0.8.0 name."""

from seapost.django._tasks import packages

Missing, Result = packages.Missing, packages.Result
